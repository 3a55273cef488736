//! The macros that declare rows, API objects and their enums.

/// Returns an identifier without the prefix of a raw one, such as `r#type`.
pub(crate) const fn unraw(identifier: &'static str) -> &'static str {
    if let [b'r', b'#', ..] = identifier.as_bytes() { identifier.split_at(2).1 } else { identifier }
}

/// Derives a [`Column`](crate::Column) from a field's name, type, doc comment and options.
macro_rules! field_column {
    ($field:ident, $kind:ty, [$($doc:expr),*], [$($option:ident $(($($argument:expr),*))?),*]) => {
        $crate::Column {
            name: $crate::typed::unraw(stringify!($field)),
            description: concat!($($doc),*).trim_ascii(),
            ..<$kind as $crate::ColumnType>::COLUMN
        }$(.$option($($($argument),*)?))*
    };
}

/// Declares the [`TypedRow`](crate::TypedRow) of a projection.
///
/// Each field is a column, and its doc comment is the column's API documentation. The options in
/// brackets are methods of [`Column`](crate::Column). The struct also gets `position`, and for each
/// field a [`TypedColumn`](crate::TypedColumn) of the same name. The `live` block lists columns
/// that aren't stored, because the API computes them on each read.
macro_rules! row {
    (
        $(#[$meta:meta])*
        pub struct $name:ident in $projection:ident {
            $($(#[doc = $doc:expr])+ $field:ident: $kind:ty $([$($options:tt)*])?,)*
        }
        $(live {
            $($(#[doc = $live_doc:expr])+ $live:ident: $live_kind:ty $([$($live_options:tt)*])?,)*
        })?
    ) => {
        $crate::typed::row! { @struct $(#[$meta])* $name {
            /// The position of the log entry that created the row.
            position: u64,
            $($(#[doc = $doc])+ $field: $kind,)*
            $($($(#[doc = $live_doc])+ $live: $live_kind,)*)?
        } }

        impl $crate::TypedRow for $name {
            const PROJECTION: &'static $crate::Projection = &$projection;
            const COLUMNS: &'static [$crate::Column] =
                &[$($crate::typed::field_column!($field, $kind, [$($doc),+], [$($($options)*)?])),*];
            const LIVE_COLUMNS: &'static [$crate::Column] = &[$($(
                $crate::typed::field_column!($live, $live_kind, [$($live_doc),+], [$($($live_options)*)?])
            ),*)?];

            fn from_row(mut row: $crate::Row) -> Result<Self, $crate::CellError> {
                Ok(Self {
                    position: row.take(Self::position.name)?,
                    $($field: row.take(Self::$field.name)?,)*
                    $($($live: row.take(Self::$live.name)?,)*)?
                })
            }
        }

        // Deriving this would take much longer to compile.
        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
                let row = $crate::Row(serde::Deserialize::deserialize(input)?);
                row.parse().map_err(serde::de::Error::custom)
            }
        }
    };
    (@struct $(#[$meta:meta])* $name:ident { $($(#[$doc:meta])+ $field:ident: $kind:ty,)* }) => {
        $(#[$meta])*
        #[derive(Clone)]
        pub struct $name {
            $($(#[$doc])+ pub $field: $kind,)*
        }

        #[expect(non_upper_case_globals, reason = "a column has the name of its field")]
        impl $name {$(
            $(#[$doc])+
            pub const $field: $crate::TypedColumn<Self, $kind> =
                $crate::TypedColumn::new($crate::typed::unraw(stringify!($field)));
        )*}
    };
}

/// Lets a column embed the child rows in another projection.
macro_rules! child_rows {
    ($row:ident in $projection:ident) => {
        impl $crate::ColumnType for Vec<$row> {
            const COLUMN: $crate::Column =
                $crate::Column::unnamed($crate::Kind::Rows(&$projection));
            type Stored = Vec<$crate::Row>;
        }
    };
}

/// Like `row!`, for an object within a column.
macro_rules! nested {
    (
        $(#[$meta:meta])*
        pub struct $name:ident {
            $($(#[doc = $doc:expr])+ $field:ident: $kind:ty $([$($options:tt)*])?,)*
        }
    ) => {
        $crate::typed::row! {
            @struct $(#[$meta])* #[derive(serde::Serialize, serde::Deserialize)]
            $name { $($(#[doc = $doc])+ $field: $kind,)* }
        }

        impl $name {
            const COLUMNS: &'static [$crate::Column] =
                &[$($crate::typed::field_column!($field, $kind, [$($doc),+], [$($($options)*)?])),*];
        }

        $crate::typed::column_types! {
            $name => $crate::Column::unnamed($crate::Kind::Object($name::COLUMNS));
            Vec<$name> => $crate::Column::unnamed($crate::Kind::Objects($name::COLUMNS));
        }
    };
}

/// Declares an API object, or a part of one, as a selection of a row's columns. It fails to compile
/// unless each column exists with the field's type.
///
/// - `id: DepositId = deposit` gives a column another name.
/// - `amount: Amount [amount_decimal: Asset]` adds the amount in whole units of a [`Unit`](crate::Unit).
/// - `votes: Vec<Vote> { VOTE }` is a list with an [`ItemType`](crate::ItemType).
macro_rules! object {
    (
        $(#[$meta:meta])*
        pub struct $name:ident from $row:ident $(as $object:ident)? {$(
            $field:ident: $kind:ty $(= $column:ident)? $([$decimal:ident: $unit:ident])? $({ $items:ident })?,
        )*}
        $(unverified: $unverified:ty)?
    ) => {
        $(#[$meta])*
        #[derive(Clone)]
        pub struct $name {
            $(
                #[doc = concat!("See [`", stringify!($row), "`].")]
                pub $field: $kind,
                $(
                    #[doc = concat!("`", stringify!($field), "` in whole units, if they are known.")]
                    pub $decimal: Option<String>,
                )?
            )*
            $(
                /// The values that don't follow from the log alone. `None` in events, and if they
                /// are malformed: a mirror copies them from the custody server, which must not be
                /// able to make the verified fields unreadable.
                pub unverified: Option<$unverified>,
            )?
        }

        $(impl $crate::ApiObject for $name {
            const TYPE: &'static $crate::ObjectType = &$object;
            const NAME: &'static str = stringify!($name);
        })?

        impl $name {
            const FIELDS: &'static [$crate::Field] = &[$(
                $crate::Field::new(
                    $crate::typed::unraw(stringify!($field)),
                    $crate::typed::object!(@column $row, $kind, [$($items)?], $($column)? $field),
                )$(.in_unit($crate::typed::object!(@unit $row, $unit)))?$(.with_items(&$items))?
            ),*];

            fn from_fields(mut fields: $crate::Row) -> Result<Self, $crate::CellError> {
                Ok(Self {
                    $(
                        $field: fields.take($crate::typed::unraw(stringify!($field)))?,
                        $($decimal: fields.take(concat!(stringify!($field), "_decimal"))?,)?
                    )*
                    $(unverified: fields.take::<$unverified>("unverified").ok(),)?
                })
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
                let fields = $crate::Row(serde::Deserialize::deserialize(input)?);
                Self::from_fields(fields).map_err(serde::de::Error::custom)
            }
        }
    };
    (@unit $row:ident, $unit:ident) => {{
        // Amounts are converted with `Row::asset`, so the row must have this column.
        let _ = $row::asset;
        $crate::Unit::$unit
    }};
    (@column $row:ident, $kind:ty, [], $column:ident $($field:ident)?) => {{
        let column: $crate::TypedColumn<$row, $kind> = $row::$column;
        column.name
    }};
    (@column $row:ident, $kind:ty, [$items:ident], $column:ident $($field:ident)?) => {
        $row::$column.name
    };
}

/// Declares an enum that is stored as one of the given strings. With `@open`, the API documents its
/// column as any string, so that a new value doesn't break clients.
macro_rules! one_of {
    ($(#[$meta:meta])* pub enum $name:ident { $($variant:ident = $text:literal,)* }) => {
        $crate::typed::one_of! { @enum $(#[$meta])* $name { $($variant = $text,)* } }

        $crate::typed::column_types! {
            $name => $crate::Column::unnamed($crate::Kind::OneOf(&[$($text),*]));
        }
    };
    (@open $(#[$meta:meta])* pub enum $name:ident { $($variant:ident = $text:literal,)* }) => {
        $crate::typed::one_of! { @enum $(#[$meta])* $name { $($variant = $text,)* } }

        $crate::typed::column_types! { $name => $crate::Column::unnamed($crate::Kind::Text); }
    };
    (@enum $(#[$meta:meta])* $name:ident { $($variant:ident = $text:literal,)* }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
        pub enum $name {$(
            #[doc = concat!("`", $text, "`")]
            #[serde(rename = $text)]
            $variant,
        )*}

        impl $name {
            /// Every value, in the order of the API's documentation.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// Returns the value's name in SQL and the API.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)*
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                formatter.write_str(self.name())
            }
        }
    };
}

pub(crate) use {child_rows, field_column, nested, object, one_of, row};

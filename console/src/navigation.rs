//! The main menu and the tabs of its items.
//!
//! The console is divided into sections, and each can be served at its own network address. All
//! addresses show the same menu, and redirect a request for another section's page to its address.

use askama::Template;

use crate::{PAGES, PageRoute};

/// An item of the main menu.
pub(super) struct MenuItem {
    /// The heading under which it is listed. Phones show these at the bottom of the screen.
    group: &'static str,
    name: &'static str,
    /// The part of the console that its pages belong to. A section can have its own address.
    pub(super) section: &'static str,
    /// The SVG path of its icon, on a grid of 16 by 16.
    icon: &'static str,
}

const fn item(
    group: &'static str,
    name: &'static str,
    section: &'static str,
    icon: &'static str,
) -> MenuItem {
    MenuItem { group, name, section, icon }
}

#[rustfmt::skip]
static MENU: &[MenuItem] = &[
    item("Custody", "Overview", "Custody", "M2.5 2.5h4.5v6H2.5zM9.5 2.5h4v3h-4zM9.5 8h4v5.5h-4zM2.5 11h4.5v2.5H2.5z"),
    item("Custody", "Transactions", "Custody", "M2.5 5h11M11 2.5 13.5 5 11 7.5M13.5 11h-11M5 8.5 2.5 11 5 13.5"),
    item("Custody", "Approvals", "Approvals", "M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2M5.5 8.2l1.8 1.8 3.2-3.7"),
    item("Custody", "Clients", "Custody", "M2 5h12v8.5H2zM5.5 5V2.5h5V5M2 9h12"),
    item("Custody", "Wallets", "Custody", "M2 4v9h12V5.5H3.5a1.5 1.5 0 0 1 0-3H12M11 9.3h.5"),
    item("Governance", "Policy", "Custody", "M2 4.5h6M12 4.5h2M2 11.5h2M8 11.5h6M10 2.7a1.8 1.8 0 1 0 0 3.6 1.8 1.8 0 0 0 0-3.6M6 9.7a1.8 1.8 0 1 0 0 3.6 1.8 1.8 0 0 0 0-3.6"),
    item("Governance", "Compliance", "Compliance", "M3.5 14V2.5h9L10.5 6l2 3.5h-9"),
    item("Governance", "Reports", "Compliance", "M3.5 2h6l3 3v9h-9zM6 11.5v-2M8 11.5v-4M10 11.5V9"),
    item("Administration", "Security", "Security", "M8 1.8 2.8 3.7v4C2.8 11 5 13.2 8 14.2c3-1 5.2-3.2 5.2-6.5v-4z"),
    item("Administration", "Users", "Custody", "M8 2.5a2.6 2.6 0 1 0 0 5.2 2.6 2.6 0 0 0 0-5.2M3 13.7c.4-2.5 2.4-3.7 5-3.7s4.6 1.2 5 3.7"),
    item("Administration", "Developers", "Custody", "M5 4.5 1.5 8 5 11.5M11 4.5 14.5 8 11 11.5M9 3 7 13"),
];

/// The names and paths of the compliance server's tabs, which come first in their menu item.
const COMPLIANCE_SERVER_TABS: [(&str, &str); 4] = [
    ("Review queue", "/reviews"),
    ("Messages", "/messages"),
    ("Clients", "/clients"),
    ("Cases", "/cases"),
];

/// Returns the menu item with this name.
pub(super) fn menu_item(name: &str) -> Option<&'static MenuItem> {
    MENU.iter().find(|item| item.name == name)
}

/// A link in the menu, or a tab.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Link {
    pub(super) name: &'static str,
    pub(super) url: String,
    pub(super) is_here: bool,
    /// The number of items there that need attention.
    pub(super) count: usize,
    pub(super) icon: &'static str,
}

/// A heading of the menu, which links to its first item.
pub(super) struct MenuGroup {
    pub(super) link: Link,
    pub(super) items: Vec<Link>,
}

/// The tabs under a page's title.
#[derive(Template)]
#[template(path = "tabs.html")]
pub(super) struct Tabs {
    pub(super) tabs: Vec<Link>,
}

/// What the menu depends on.
pub(super) struct MenuView<'a> {
    /// The name of the current menu item, or empty.
    pub(super) item: &'a str,
    /// The origin to prefix paths with. Empty if this server redirects to them itself.
    pub(super) origin: &'a str,
    /// Like `origin`, for the compliance server's pages. `None` if the user can't open them.
    pub(super) compliance_origin: Option<&'a str>,
    /// Whether the user can open a page.
    pub(super) is_offered: &'a dyn Fn(&PageRoute) -> bool,
    /// The badges, by the path of a tab.
    pub(super) counts: &'a [(&'a str, usize)],
}

impl MenuView<'_> {
    /// Returns an item's tabs, of which the one named `here` is current.
    pub(super) fn tabs(&self, item: &str, here: &str) -> Vec<Link> {
        let pages = PAGES.iter().filter(|page| page.item == item && !page.tab.is_empty());
        let link = |page: &PageRoute| {
            let count = self.counts.iter().find(|(counted, _)| *counted == page.path);
            Link {
                name: page.tab,
                url: format!("{}{}", self.origin, page.path),
                is_here: page.tab == here,
                count: count.map_or(0, |(_, count)| *count),
                icon: "",
            }
        };
        let origin = self.compliance_origin.filter(|_| item == "Compliance");
        let remote = origin.into_iter().flat_map(|origin| {
            COMPLIANCE_SERVER_TABS.map(|(name, path)| Link {
                name,
                url: format!("{origin}{path}"),
                is_here: name == here,
                ..Link::default()
            })
        });
        remote.chain(pages.filter(|page| (self.is_offered)(page)).map(link)).collect()
    }

    /// Returns the menu, without the items of which the user can open no tab.
    pub(super) fn groups(&self) -> Vec<MenuGroup> {
        let mut groups: Vec<MenuGroup> = Vec::new();
        for item in MENU {
            let tabs = self.tabs(item.name, "");
            let Some(first) = tabs.first() else { continue };
            let link = Link {
                name: item.name,
                url: first.url.clone(),
                is_here: item.name == self.item,
                count: tabs.iter().map(|tab| tab.count).sum(),
                icon: item.icon,
            };
            match groups.last_mut().filter(|group| group.link.name == item.group) {
                Some(group) => {
                    group.link.is_here |= link.is_here;
                    group.link.count = group.link.count.saturating_add(link.count);
                    group.items.push(link);
                }
                None => groups.push(MenuGroup {
                    link: Link { name: item.group, ..link.clone() },
                    items: vec![link],
                }),
            }
        }
        groups
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_page_names_an_item_of_the_menu_or_none() {
        for page in PAGES {
            assert!(page.item.is_empty() || menu_item(page.item).is_some(), "{}", page.path);
        }
    }

    #[test]
    fn the_menu_marks_the_current_item_and_hides_what_the_user_cannot_open() {
        let view = MenuView {
            item: "Transactions",
            origin: "",
            compliance_origin: None,
            is_offered: &|page| !["/withdrawals", "/developers"].contains(&page.path),
            counts: &[("/approvals", 3)],
        };
        let groups = view.groups();
        let links =
            || groups.iter().flat_map(|group| [&group.link].into_iter().chain(&group.items));
        let here: Vec<_> = links()
            .filter(|link| link.is_here)
            .map(|link| (link.name, &*link.url, link.count))
            .collect();
        assert_eq!(here, [("Custody", "/", 3), ("Transactions", "/deposits", 0)]);
        assert!(links().all(|link| link.name != "Developers"));
    }
}

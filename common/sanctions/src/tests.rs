//! Tests the parsing of sanctions lists and the matching of names, with lists that we wrote in the
//! publishers' formats. The entries of `un.xml` are fictional, as are the addresses that
//! `addresses.mjs` generates. Numbers such as 88 and 92 are similarity thresholds, in percent.

use crate::{Entry, File, InvalidFile, ListSource, Name, SanctionedNames, day};
use strongroom_chains::equivalent_addresses;

const UN: &str = include_str!("tests/un.xml");
const ADDRESSES: &str = include_str!("tests/addresses.tsv");
/// OFAC's format, with the structure that two other projects quote from files of autumn 2026.
const OFAC: &str = r#"<?xml version="1.0" standalone="yes"?>
<sdnList xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xmlns="https://sanctionslistservice.ofac.treas.gov/api/PublicationPreview/exports/XML">
  <publshInformation><Publish_Date>10/28/2026</Publish_Date><Record_Count>2</Record_Count></publshInformation>
  <sdnEntry>
    <uid>27307</uid><lastName>LAZARUS GROUP</lastName><sdnType>Entity</sdnType>
    <idList>
      <id><uid>1</uid><idType>Digital Currency Address - ETH</idType><idNumber>0x098B716B8Aaf21512996dC57EB0615e2383E2f96</idNumber></id>
      <id><uid>2</uid><idType>Registration Number</idType><idNumber>1BgGZ9tcN4rm9KBzDn7KprQz87SZ26SAMH</idNumber></id>
    </idList>
  </sdnEntry>
  <sdnEntry>
    <uid>2</uid><firstName>Jos&#233;</firstName><lastName>P&amp;REZ</lastName><sdnType>Individual</sdnType>
    <akaList><aka><uid>3</uid><type>a.k.a.</type><category>weak</category><lastName>PEPE</lastName></aka></akaList>
    <dateOfBirthList><dateOfBirthItem><uid>4</uid><dateOfBirth>circa 1960</dateOfBirth></dateOfBirthItem></dateOfBirthList>
  </sdnEntry>
</sdnList>
"#;
const EU: &str = "\u{feff}fileGenerationDate;Entity_LogicalId;NameAlias_WholeName;BirthDate_BirthDate;BirthDate_Year\n\
    23/10/2026;13;Saddam Hussein Al-Tikriti;1937-04-28;1937\n23/10/2026;13;Abu Ali;;\n\
    23/10/2026;20;\"Bank; of somewhere\";;\n";
const UK: &str = "Report Date: 13-Feb-2026\nLast Updated,Unique ID,Name 6,Name 1,Name 2,D.O.B\n\
    02/02/2024,RUS0042,PETROV,Ivan,Ivanovich,dd/mm/1966\n02/02/2024,RUS0042,PETROFF,Ivan,,\n";

fn read(list: &str, text: &str) -> Result<File, InvalidFile> {
    ListSource::for_list(list).unwrap().read(text.as_bytes())
}

/// Returns each entry's ID, names and years of birth.
fn persons(file: &File) -> Vec<(&str, Vec<&str>, Vec<u16>)> {
    let persons = file.entries.iter().map(|Entry { id, names, born, .. }| {
        let names = names.iter().map(String::as_str).collect();
        (id.as_str(), names, born.iter().copied().collect())
    });
    persons.collect()
}

/// Each file yields names, years of birth and a publication date.
#[test]
fn the_file_of_every_publisher_is_read() {
    let un = read("un", UN).unwrap();
    assert_eq!(un.published, Some(day("2026", "2", "27").unwrap()));
    assert_eq!(un.entries.len(), 5);
    assert_eq!(persons(&un)[0], ("TSi.001", vec!["ERIC TESTUBE"], vec![1971]));
    assert_eq!(persons(&un)[2].2, [1973, 1974]);
    let ofac = read("ofac-sdn", OFAC).unwrap();
    assert_eq!(ofac.published, Some(day("2026", "10", "28").unwrap()));
    assert_eq!(persons(&ofac)[1], ("2", vec!["José P&REZ", "PEPE"], vec![1960]));
    assert_eq!(
        ofac.addresses(),
        equivalent_addresses("0x098b716b8aaf21512996dc57eb0615e2383e2f96")
    );
    let eu = read("eu", EU).unwrap();
    assert_eq!(eu.published, Some(day("2026", "10", "23").unwrap()));
    let saddam = ("13", vec!["Saddam Hussein Al-Tikriti", "Abu Ali"], vec![1937]);
    assert_eq!(persons(&eu), [saddam, ("20", vec!["Bank; of somewhere"], vec![])]);
    let uk = read("uk", UK).unwrap();
    assert_eq!(uk.published, Some(day("2026", "2", "13").unwrap()));
    let petrov = ("RUS0042", vec!["Ivan Ivanovich PETROV", "Ivan PETROFF"], vec![1966]);
    assert_eq!(persons(&uk), [petrov]);
}

#[test]
fn an_own_list_names_addresses_on_any_network() {
    let own =
        "address,reason\nrltc1qw508d6qejxtdg4y5r3zarvary0c5xw7k693xs3,\"a fraud, seen in May\"\n";
    let file = read("internal", own).unwrap();
    assert_eq!((file.published, file.entries.len()), (None, 1));
    assert!(!file.addresses().is_empty());
    let InvalidFile(error) = read("internal", &own.replace("rltc1qw", "rltc1qx")).unwrap_err();
    assert!(error.contains("line 2: `rltc1qx"), "{error}");
    assert_eq!(read("internal", "address,reason\n").unwrap().entries, []);
}

#[test]
fn a_file_that_is_cut_or_something_else_is_refused() {
    let cut = |text: &str, end: &str| text[..text.find(end).unwrap()].to_owned();
    let dtd = "?>\n<!DOCTYPE sdnList [<!ENTITY a \"b\">]>";
    let page = "<!DOCTYPE html><html><body>Service unavailable</body></html>";
    for (list, text, reason) in [
        ("ofac-sdn", cut(OFAC, "</sdnList>"), "end is missing"),
        ("ofac-sdn", cut(OFAC, "sdnType>Individual"), "not a complete XML"),
        ("ofac-sdn", OFAC.replace("<Record_Count>2", "<Record_Count>3"), "but declares 3"),
        ("ofac-sdn", OFAC.replacen("?>", dtd, 1), "DTD"),
        ("ofac-sdn", OFAC.replace("exports/XML", "exports/OTHER"), "unexpected namespace"),
        ("ofac-sdn", OFAC.replace("10/28/2026", ""), "no date"),
        ("ofac-sdn", UN.to_owned(), "begins with <CONSOLIDATED_LIST>"),
        ("un", page.to_owned(), "DTD"),
        ("un", page.replace("<!DOCTYPE html>", ""), "begins with <html>"),
        ("un", UN.replace("ENTITY>", "OTHER>"), "unknown element"),
        ("eu", page.to_owned(), "no column"),
        ("eu", cut(EU, "Ali;;"), "not a complete CSV"),
        ("eu", cut(EU, "23/10"), "no date"),
        ("uk", page.to_owned(), "one line"),
        ("internal", page.to_owned(), "no column"),
    ] {
        let InvalidFile(error) = read(list, &text).unwrap_err();
        assert!(error.contains(reason), "{list}: {error}, not {reason}");
    }
}

/// OFAC's labels don't identify the network: USDT also has addresses of Tron and Bitcoin.
#[test]
fn listed_addresses_of_our_networks_are_found_under_any_label() {
    let unserved = ["BTG", "DASH", "XMR", "XRP", "XVG", "ZEC"];
    let mut recognized = 0;
    for line in ADDRESSES.lines().skip(1) {
        let (label, address) = line.split_once('\t').unwrap();
        let is_found = !equivalent_addresses(address).is_empty();
        assert_eq!(is_found, !unserved.contains(&label), "{label} {address}");
        recognized += usize::from(is_found);
    }
    assert_eq!(recognized, 24);
}

/// Each case is a small deviation that a publisher could plausibly introduce.
#[test]
fn one_unexpected_word_never_costs_a_whole_list() {
    let sept = UK.replace("13-Feb", "13-Sept");
    assert_eq!(read("uk", &sept).unwrap().published, Some(day("2026", "9", "13").unwrap()));
    let shifted = "02/02/2024,RUS0042,PETROFF,Ivan,,\n";
    for (list, text, partial, is_dated) in [
        ("uk", UK.replace("13-Feb", "13-Fbe"), None, false),
        ("uk", UK.replace("dd/mm/1966", "15/08/19yy"), Some("RUS0042"), true),
        ("uk", UK.replace(shifted, "02/02/2024,RUS0042,PETROFF,Ivan,,,,\n"), Some("RUS0042"), true),
        ("eu", EU.replace("Abu Ali;;", "Abu; Ali;;"), Some("13"), true),
        ("eu", EU.replace("1937-04-28;1937", "1343-01-01;1343"), Some("13"), true),
        ("eu", EU.replace("23/10/2026", "23 October"), None, false),
        ("ofac-sdn", OFAC.replace("10/28/2026", "yesterday"), None, false),
        ("ofac-sdn", OFAC.replace("Count>2", "Count>two"), None, true),
        ("ofac-sdn", OFAC.replace("circa 1960", "unknown"), Some("2"), true),
        ("ofac-sdn", OFAC.replace("P&amp;REZ", "P&eacute;REZ"), Some("2"), true),
        ("ofac-sdn", OFAC.replace("P&amp;REZ", "P&REZ"), None, true),
        ("un", UN.replacen("<YEAR>1971", "<YEAR>in spring", 1), Some("TSi.001"), true),
        ("un", UN.replace("dateGenerated=\"2026-02", "dateGenerated=\"2026-"), None, false),
    ] {
        let file = read(list, &text).unwrap_or_else(|error| panic!("{list}: {error}\n{text}"));
        assert_eq!(file.partial(), partial.into_iter().collect::<Vec<_>>(), "{list}\n{text}");
        assert_eq!(file.published.is_some(), is_dated, "{list}\n{text}");
    }
    // One name in a different encoding, as happens in files with several editors.
    let text = UK.replace("PETROFF", "PETR\u{d6}V");
    let bytes: Vec<u8> = text.chars().map(|letter| u8::try_from(letter).unwrap()).collect();
    let file = ListSource::for_list("uk").unwrap().read(&bytes).unwrap();
    assert_eq!(file.partial(), ["RUS0042"]);
    // An entry with an unreadable year of birth is compared by name alone.
    let unread =
        SanctionedNames::from_file(&read("uk", &UK.replace("dd/mm/1966", "15/08/19yy")).unwrap());
    let name = Name::new("Ivan Petroff");
    assert!(!unread.like(&name, Some(1999), false, 92).is_empty());
    assert!(
        SanctionedNames::from_file(&read("uk", UK).unwrap())
            .like(&name, Some(1999), false, 92)
            .is_empty()
    );
}

/// Given names in the forms that lists use, each with an alias.
const GIVEN_NAMES: [(&str, &str); 17] = [
    ("Muhammad", "Mohammad"),
    ("Abd al-Karim", "Abdul Karim"),
    ("'Abd Allah", "Abdallah"),
    ("Isma'il", "Ismael"),
    ("Dr. Samir", "Sameer"),
    ("Shaykh Nasir bin Salim bin Hamad", "Nasir"),
    ("Abu Yusuf", "Abu Yousuf"),
    ("Maria del Pilar", "Pilar"),
    ("Daniel A.", "Daniel"),
    ("Ana Julia", "Anna"),
    ("Tomas (Tomi)", "Thomas"),
    ("Jean-Michel", "Jean Michael"),
    ("Sergey Petrovich", "Sergei"),
    ("Sofiya", "Sofia"),
    ("Ch'o'l-su", "Chol Su"),
    ("Xiaolan", "Xiao Lan"),
    ("U Tin", "Tin"),
];
/// The same for surnames, in which `*` stands for an invented stem.
const SURNAMES: [(&str, &str); 7] = [
    ("*", "*H"),
    ("AL-*I", "AL *Y"),
    ("*OV", "*OFF"),
    ("*EZ PRUEBA", "*ES"),
    ("DE LA *A", "DELA*A"),
    ("O'*", "O*"),
    ("*SON JR.", "*SSON"),
];

/// Returns 10,944 names of 5,472 fictional individuals, with every pair of the forms above.
fn long_list() -> File {
    let mut stems = vec![String::new()];
    for parts in [
        "B CH D F G H J K KH L M N P R S SH T V Z",
        "A E I O U AI",
        "B D G L M N R Z",
        "AN ER IK OL UT ASH",
    ] {
        let longer =
            stems.iter().flat_map(|stem| parts.split(' ').map(move |part| format!("{stem}{part}")));
        stems = longer.collect();
    }
    let forms = SURNAMES.iter().cycle().zip(GIVEN_NAMES.iter().cycle());
    let persons = stems.iter().zip(forms).zip((1940..2001_u16).cycle());
    let entries = persons.map(|((stem, (surname, given)), year)| Entry {
        id: stem.clone(),
        names: [(surname.0, given.0), (surname.1, given.1)]
            .map(|(surname, given)| format!("{}, {given}", surname.replace('*', stem)))
            .to_vec(),
        // An entry has up to two years of birth.
        born: (year..year + year % 3).collect(),
        ..Entry::default()
    });
    File::new(None, entries.collect())
}

#[test]
fn a_name_is_found_in_other_spellings_and_scripts() {
    let names = SanctionedNames::from_file(&read("un", UN).unwrap());
    for (name, born, is_found) in [
        ("Éric Testube", Some(1971), true),
        ("Testube, Erik", Some(1973), true),
        ("Эрик Тестубе", None, true),
        ("Eric Testube", Some(1980), false),
        ("Eric Clapton", Some(1971), false),
        ("", None, false),
    ] {
        assert_eq!(!names.like(&Name::new(name), born, false, 85).is_empty(), is_found, "{name}");
    }
}

/// The kinds of variant that nomenklatura found and we once missed. `scripts/bench-names` has the rates.
#[test]
fn a_name_is_found_by_its_sound_and_without_titles_or_legal_forms() {
    for (listed, screened, is_found) in [
        ("Tariq Qureshi", "Tarek Kureishi", true),
        ("Pyotr Vasilyev", "Petr Wassiljew", true),
        ("Umar Ahmad Sharif", "Omar A. Cherif", true),
        ("Oleg Pyotr Kuznetsov", "Mr Oleg Kuznetsov", true),
        ("Edward Sinclair", "Ted Sinclair", true),
        ("Lazurit Electronics OOO", "Lazurit Electronics L.L.C.", true),
        ("Lazurit JSC", "Joint Stock Company Lazurit", true),
        ("Orion Aviation and Textiles Ltd", "The Orion Aviation & Textiles Limited", true),
        ("Tariq Qureshi", "Jamal Qureshi", false),
        ("A & B General Trading LLC", "Sunrise General Trading FZE", false),
        ("S.A. Petroleum Trading Co", "Nordic Petroleum Trading Ltd", false),
        ("5 Star Shipping", "7 Star Shipping", false),
        ("Sina Co", "Sony Corporation", false),
        ("Zhang Hong", "Jiang Ching", false),
        ("Tsai, Alex H.T.", "Traudel Hesse", false),
        ("Gen. Hamid", "Hamid Sinclair Taylor", false),
        ("Lazurit Limited Liability Company", "Orion Limited Liability Company", false),
    ] {
        assert_eq!(Name::new(listed).is_like(&Name::new(screened), 88), is_found, "{screened}");
    }
    assert!(!Name::new("Pyotr Vasilyev").is_like(&Name::new("Petr Wassiljew"), 95));
}

#[test]
fn a_name_is_found_with_other_word_boundaries() {
    for (listed, client, is_like) in [
        ("KIM, Jong Un", "Kim Jongun", true),
        ("KIM, Jong Un", "Kimjongun", true),
        ("WANG, Xiaoming", "Xiao Ming Wang", true),
        ("WANG, Xiaoming", "王小明", true),
        ("AL-TIKRITI, Abd al-Rahman", "Abdulrahman Altikriti", true),
        ("Abd al-Rahman YASIN", "Yasin, Abdul Rahman", true),
        ("RAHMAN, Umar Abdul", "Umar Abdulrahman", true),
        ("VAN DER BERG, Jan", "Jan Vanderberg", true),
        ("عبد الله التجريبي", "عبدالله التجريبي", true),
        // The other words must still match, and a common prefix isn't enough.
        ("KIM, Jong Un", "Park Jongun", false),
        ("Abu Bakr YASIN", "Abubashir Yasin", false),
        ("Christopher SMITH", "Christopher J", false),
    ] {
        let (left, right) = (Name::new(listed), Name::new(client));
        assert_eq!([left.is_like(&right, 88), right.is_like(&left, 88)], [is_like; 2], "{client}");
    }
}

#[test]
fn listed_names_are_found_with_any_space_removed() {
    for entry in long_list().entries.iter().step_by(10) {
        let listed = &entry.names[0];
        let names = SanctionedNames::from_file(&File::new(None, vec![entry.clone()]));
        for (space, _) in listed.match_indices(' ') {
            let joined =
                [listed[..space].trim_end_matches([',', '.']), &listed[space + 1..]].concat();
            assert!(!names.like(&Name::new(&joined), None, false, 88).is_empty(), "{joined}");
        }
    }
}

/// Two words can resemble the same word, so a greedy assignment isn't enough.
#[test]
fn each_word_finds_a_partner_in_any_order() {
    let words = ["Sadeghi", "Moghadam", "Mohammad", "Hasan"];
    let client = Name::new("Sadeqi Moqadam Mohammad Hassan");
    for start in 0..words.len() {
        let mut listed = words;
        listed.rotate_left(start);
        let listed = Name::new(&listed.join(" "));
        assert!(listed.is_like(&client, 88) && client.is_like(&listed, 88), "{listed:?}");
    }
    assert!(!Name::new("Mohammad Mohammad").is_like(&Name::new("Mohammad Hassan"), 88));
}

/// Each list has its own field for a name in its original script. The individuals are fictional.
#[test]
fn names_in_their_original_script_are_read_and_compared() {
    let un = "<CONSOLIDATED_LIST dateGenerated=\"2026-12-18\"><INDIVIDUALS><INDIVIDUAL>\
        <FIRST_NAME>HASHIM</FIRST_NAME><SECOND_NAME>AL-TIJRIBI</SECOND_NAME>\
        <NAME_ORIGINAL_SCRIPT>هاشم التجريبي</NAME_ORIGINAL_SCRIPT>\
        </INDIVIDUAL></INDIVIDUALS></CONSOLIDATED_LIST>";
    let eu = EU.replace("Abu Ali", "Пётр Образцов");
    let uk = "Report Date: 13-Feb-2026\nUnique ID,Name 6,Name 1,Name non-latin script,D.O.B\n\
        TST0001,MUSTERSON,Erik,시험자,\n";
    for (list, text, name, is_found) in [
        ("un", un, "هاشم التجريبي", true),
        // With a vowel sign, and a Persian letter.
        ("un", un, "هَاشم التجريبی", true),
        ("un", un, "سالم الحربي", false),
        ("eu", eu.as_str(), "Образцов Петр", true),
        ("eu", eu.as_str(), "Смирнов Пётр", false),
        ("uk", uk, "시험자", true),
        ("uk", uk, "홍길동", false),
    ] {
        let names = SanctionedNames::from_file(&read(list, text).unwrap());
        let is_like = !names.like(&Name::new(name), None, false, 88).is_empty();
        assert_eq!(is_like, is_found, "{list}: {name}");
    }
}

/// Lists give every name in Latin script, but only some in other scripts too.
#[test]
fn only_complete_latin_names_can_be_compared_with_every_entry() {
    for name in ["Smith, Alice M.", "Suharto", "Ağaoğlu, Çiğdem", "STRAẞER, Jörg", "Əliyev, Anar"]
    {
        assert!(Name::new(name).is_comparable(), "{name}");
    }
    for name in
        ["Smith, A.", "هاشم بدر", "Мария Иванова", "王小明", "M\u{fffd}ller, Anna", "12345", ""]
    {
        assert!(!Name::new(name).is_comparable(), "{name}");
    }
}

#[test]
fn persons_are_compared_with_persons_and_whole_names() {
    let entry = |id: &str, is_person, names: [&str; 2], born: u16| Entry {
        id: id.to_owned(),
        names: names.map(str::to_owned).to_vec(),
        is_person,
        born: [born].into(),
        ..Entry::default()
    };
    let names = SanctionedNames::from_file(&File::new(
        None,
        vec![
            entry("ship", Some(false), ["MARIELLA", "ANNA MARIELLA"], 2001),
            entry("person", Some(true), ["Testino VARGOLA", "NICO"], 1984),
            entry("unknown", None, ["Ada MUSTERSON", "MUSTERSON TRADING"], 1970),
        ],
    ));
    for (name, born, is_company, expected) in [
        ("Mariella Brandstetter", Some(1990), false, None),
        ("Anna Mariella Brandstetter", Some(1990), false, None),
        ("Nico Brandstetter", Some(1985), false, None),
        ("Nico Brandstetter", None, false, None),
        ("Nico Brandstetter", Some(1984), false, Some("person")),
        ("Nico", Some(1985), false, Some("person")),
        ("Testino Vargola", Some(1985), false, Some("person")),
        ("Testino Vargola", None, true, None),
        ("Ada Musterson", Some(1971), false, Some("unknown")),
        ("Musterson Trading Ltd", None, true, Some("unknown")),
        // Without a year of birth, it may be a company that isn't marked as one.
        ("Anna Mariella Shipping Ltd", None, false, Some("ship")),
        ("Mariella Shipping Ltd", None, true, Some("ship")),
    ] {
        let like = names.like(&Name::new(name), born, is_company, 92);
        assert_eq!(like.first().map(|listed| listed.id.as_str()), expected, "{name}, {born:?}");
    }
}

/// `docs/policy/screening.md` gives the rates for complete lists.
#[test]
fn few_ordinary_names_and_most_aliases_are_like_a_listed_name() {
    let firsts = "Anna Thomas Maria James Sofia Peter Julia Michael Laura Daniel";
    let lasts = "Schmidt Taylor Rossi Dubois Novak Jensen Garcia Moreau Fischer Walker";
    let list = long_list();
    let names = SanctionedNames::from_file(&list);
    let mut born = (1950..2000).cycle();
    let mut doubtful = 0;
    for first in firsts.split(' ') {
        for last in lasts.split(' ') {
            let name = Name::new(&format!("{first} {last}"));
            doubtful += usize::from(!names.like(&name, born.next(), false, 88).is_empty());
        }
    }
    assert!(doubtful <= 1, "{doubtful} of 100 ordinary names need a manual check");
    // Removes one alias of each person, and searches for it.
    let mut persons = 0;
    let mut recognized = 0;
    for entry in list.entries.iter().filter(|entry| entry.names.len() > 1) {
        let mut others = entry.clone();
        let alias = Name::new(&others.names.remove(1));
        let others = SanctionedNames::from_file(&File::new(None, vec![others]));
        persons += 1;
        recognized += usize::from(!others.like(&alias, None, false, 88).is_empty());
    }
    println!(
        "{doubtful} of 100 ordinary names, {recognized} of {persons} listed individuals by another alias"
    );
    assert!(
        recognized * 2 > persons,
        "{recognized} of {persons} individuals are found by another alias"
    );
}

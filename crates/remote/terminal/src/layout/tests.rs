use super::*;

fn table(rows: &[&[&str]]) -> Vec<Column> {
    let column = |position: usize| Column {
        name: rows[0][position].to_owned(),
        cells: rows[1..].iter().map(|row| row[position].to_owned()).collect(),
    };
    (0..rows[0].len()).map(column).collect()
}

fn records(second_principal: &str) -> Vec<Column> {
    table(&[
        &["Time", "Principal", "Via", "EventId"],
        &["2027-01-10T06:04:24Z", "arn:aws:iam::111122223333:root", "", "01a2fe32-aeb3-7000"],
        &["2027-01-10T06:04:23Z", second_principal, "", "01a2fe32-ae1e-7000"],
    ])
}

#[test]
fn a_table_that_fits_is_the_same_as_in_a_pipe() {
    let columns = records("operator:0");
    assert_eq!(fitted(columns.clone(), &["EventId"], 77), aligned(&columns));
}

#[test]
fn notes_name_what_a_narrow_table_leaves_out() {
    assert_eq!(
        fitted(records("arn:aws:iam::111122223333:user/maria"), &["EventId"], 30)[..4],
        [
            "Time       Principal",
            "06:04:24Z  root",
            "06:04:23Z  user/maria",
            "Principal: in account"
        ]
    );
    let text = fitted(records("operator:0"), &["EventId"], 30).join(" ");
    assert!(text.ends_with("a wider terminal for EventId. Time: on 2027-01-10."), "{text}");
}

#[test]
fn principals_of_several_accounts_keep_their_arns() {
    let lines = fitted(records("arn:aws:iam::444455556666:root"), &["EventId"], 60);
    assert!(lines[1].ends_with("111122223333:root") && lines[2].ends_with("444455556666:root"));
}

#[test]
fn a_description_that_looks_like_a_principal_stays_whole() {
    let description = "arn:aws:iam::111122223333:root";
    let lines = fitted(table(&[&["Description"], &[description]]), &[], 20);
    assert_eq!(lines[1..].concat(), description);
}

#[test]
fn an_id_that_is_wider_than_its_column_stays_whole() {
    let id = "46ff0b61-2eb2-4350-8715-3d9138a788e7";
    let last = table(&[&["State", "Key"], &["Enabled", id], &["Enabled", "a"]]);
    let on_its_own_line = format!("    {id}");
    assert_eq!(fitted(last, &[], 40), ["State    Key", "Enabled", &on_its_own_line, "Enabled  a"]);
    let first = table(&[&["Key", "State"], &[id, "Enabled"]]);
    assert_eq!(fitted(first, &[], 43), [format!("Key    {id}"), "State  Enabled".to_owned()]);
}

#[test]
fn at_every_width_the_lines_fit_and_no_character_is_lost() {
    let columns = table(&[
        &["KeyId", "KeyState", "Aliases", "Description"],
        &[
            "46ff0b61-2eb2-4350-8715-3d9138a788e7",
            "Enabled",
            "alias/a, alias/b",
            "給与の鍵 🔑 給与の鍵",
        ],
        &["737d5ffd", "PendingDeletion", "", "The key of the application that sends invoices"],
    ]);
    let sorted = |text: String| {
        let mut characters = Vec::from_iter(text.chars().filter(|character| *character != ' '));
        characters.sort_unstable();
        characters
    };
    for screen_width in 25..140 {
        let lines = fitted(columns.clone(), &[], screen_width);
        assert!(lines.iter().all(|line| width_of(line) <= screen_width), "{lines:#?}");
        let is_in_blocks = lines.contains(&String::new());
        let mut expected = aligned(&columns).concat();
        expected.extend(is_in_blocks.then_some("KeyIdKeyStateDescription"));
        assert_eq!(sorted(lines.concat()), sorted(expected), "{lines:#?}");
    }
}

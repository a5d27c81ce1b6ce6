//! Finds the latest record of each caller, without parsing the others.

use foldhash::HashMap;
use memchr::memmem::Finder;

use super::{event_id_of, time_of};

/// Leaves out each record that is followed in time by one with the same `userIdentity`. The others
/// keep their order.
pub fn latest_of_each_caller<'a>(lines: impl Iterator<Item = &'a [u8]>) -> Vec<&'a [u8]> {
    let end_of_caller = Finder::new(r#"},"eventTime":""#);
    let mut latest = HashMap::default();
    for (position, line) in lines.enumerate() {
        keystead_background::give_way();
        // A line of another form stands for itself.
        let caller = &line[..end_of_caller.find(line).unwrap_or(line.len())];
        // An event id begins with the milliseconds, which `eventTime` lacks.
        let time = (time_of(line), event_id_of(line).map(|id| *id.bytes()));
        let known = latest.entry(caller).or_insert((time, position, line));
        if time >= known.0 {
            *known = (time, position, line);
        }
    }
    let mut kept = Vec::from_iter(latest.into_values());
    kept.sort_unstable_by_key(|(_, position, _)| *position);
    kept.into_iter().map(|(_, _, line)| line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(caller: &str, second: u8, id: u8) -> String {
        let time = format!(r#""eventTime":"2027-01-01T00:00:0{second}Z""#);
        let id = format!(r#""eventID":"00000000-000{id}-7000-8000-000000000000""#);
        format!(r#"{{"userIdentity":{{"arn":"{caller}"}},{time},{id}}}"#)
    }

    #[test]
    fn the_time_decides_and_not_the_order() {
        let lines =
            [line("a", 1, 1), line("b", 1, 2), line("a", 2, 5), line("a", 2, 4), "other".into()];
        let kept = latest_of_each_caller(lines.iter().map(String::as_bytes));
        assert_eq!(kept, [1, 2, 4].map(|at| lines[at].as_bytes()));
    }
}

//! The rule that decides which backups go. It holds for scheduled backups, their copies, and the bases
//! of the archive.

use std::time::Duration;

#[derive(Debug, Clone, Copy)]
pub(crate) struct RetentionRule {
    pub keep: usize,
    /// Backups that follow each other more closely than this count as one.
    pub min_distance: Duration,
}

/// A backup that this cluster has written.
pub(crate) struct Candidate<N> {
    pub name: N,
    pub age: Duration,
    pub has_passed_test: bool,
    /// Whether it must stay for now, for example because another member is testing it.
    pub is_in_use: bool,
}

pub(crate) struct Selection<N> {
    /// The backups to remove, the oldest first.
    pub expired: Vec<N>,
    /// The oldest of the tested backups that count, once there are enough of them.
    pub oldest_kept: Option<N>,
}

impl RetentionRule {
    /// A backup expires when there are `keep` newer ones. If it has passed its test, these must have
    /// passed theirs. So failing tests neither displace good backups nor fill the disk.
    pub fn select<N>(self, newest_first: Vec<Candidate<N>>) -> Selection<N> {
        let keep = self.keep.max(1);
        let mut selection = Selection { expired: Vec::new(), oldest_kept: None };
        let mut newer = 0;
        let mut newer_tested = 0;
        let mut last_counted: Option<Duration> = None;
        for backup in newest_first {
            let replacements = if backup.has_passed_test { newer_tested } else { newer };
            if replacements >= keep {
                if !backup.is_in_use {
                    selection.expired.push(backup.name);
                }
                continue;
            }
            if last_counted.is_some_and(|age| age.abs_diff(backup.age) < self.min_distance) {
                continue;
            }
            last_counted = Some(backup.age);
            newer += 1;
            newer_tested += usize::from(backup.has_passed_test);
            if newer_tested == keep {
                selection.oldest_kept = Some(backup.name);
            }
        }
        selection.expired.reverse();
        selection
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is a backup, one second older than the one before: `t` has passed its test, `f` has
    /// failed it, and `u` is under test. The names are the positions.
    fn select(keep: usize, min_seconds: u64, backups: &str) -> Selection<u64> {
        let candidates = (0..).zip(backups.chars()).map(|(position, letter)| Candidate {
            name: position,
            age: Duration::from_secs(position),
            has_passed_test: letter == 't',
            is_in_use: letter == 'u',
        });
        let min_distance = Duration::from_secs(min_seconds);
        RetentionRule { keep, min_distance }.select(candidates.collect())
    }

    #[test]
    fn only_a_tested_backup_replaces_a_tested_one() {
        assert!(select(1, 0, "ft").expired.is_empty());
        assert_eq!(select(2, 0, "fffttt").expired, [5, 2]);
        assert_eq!(select(1, 0, "tuft").expired, [3, 2]);
    }

    #[test]
    fn close_backups_count_as_one() {
        let selection = select(2, 3, "ttttt");
        assert_eq!(selection.expired, [4]);
        assert_eq!(selection.oldest_kept, Some(3));
        assert_eq!(select(2, 3, "ttt").oldest_kept, None);
    }
}

//! The persistent collections for what can have millions of entries: a copy-on-write B+ tree.
//!
//! The collections of `rpds` need over 100 bytes more for each entry. `imbl` has a licence that we do
//! not use, and a range of `immutable-chunkmap` takes linear time.

use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::{fmt, iter};

/// The most entries or children of a node. A change of a shared map copies one node of each level.
const MAX_LEN: usize = 32;
/// A removal merges a smaller node with its neighbour.
const MIN_LEN: usize = 8;

#[derive(Clone)]
pub(crate) struct LargeMap<K, V> {
    root: Arc<Node<K, V>>,
    len: usize,
}

/// In a leaf, each key belongs to a value. In a branch, each key but the first is greater than all
/// keys of the children before it, and not greater than any other. Except at the left edge of the tree,
/// the first key of a branch is the one that its parent has for it.
#[derive(Clone)]
struct Node<K, V> {
    keys: Vec<K>,
    items: Items<K, V>,
}

#[derive(Clone)]
enum Items<K, V> {
    Values(Vec<V>),
    Children(Vec<Arc<Node<K, V>>>),
}

impl<K: Ord + Clone, V: Clone> LargeMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        let (keys, values, _) = self.root.leaf_for(Some(key));
        values.get(keys.binary_search(key).ok()?)
    }

    pub(crate) fn last_key(&self) -> Option<&K> {
        self.root.last_key()
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.range(..).map(|(_, value)| value)
    }

    pub(crate) fn range(&self, range: impl RangeBounds<K>) -> impl Iterator<Item = (&K, &V)> {
        let (start, is_excluded) = match range.start_bound() {
            Bound::Included(start) => (Some(start), false),
            Bound::Excluded(start) => (Some(start), true),
            Bound::Unbounded => (None, false),
        };
        let (keys, values, mut next_leaf) = self.root.leaf_for(start);
        let first =
            keys.partition_point(|key| Some(key) < start || (is_excluded && Some(key) == start));
        let mut leaf = keys[first..].iter().zip(&values[first..]);
        let entries = iter::from_fn(move || {
            loop {
                if let Some(entry) = leaf.next() {
                    return Some(entry);
                }
                let (keys, values, after) = self.root.leaf_for(Some(next_leaf?));
                (leaf, next_leaf) = (keys.iter().zip(values), after);
            }
        });
        entries.take_while(move |(key, _)| (Bound::Unbounded, range.end_bound()).contains(*key))
    }

    pub(crate) fn insert(&mut self, key: K, value: V) {
        let root = Arc::make_mut(&mut self.root);
        self.len += usize::from(root.insert(key, value));
        if let Some(right) = root.split_if_too_long() {
            self.root = Node::branch(vec![self.root.clone(), right]);
        }
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        // Copy nothing for a key that is missing.
        self.get(key)?;
        let value = Arc::make_mut(&mut self.root).remove(key)?;
        self.len -= 1;
        while let Items::Children(children) = &self.root.items
            && let [only] = &children[..]
        {
            self.root = only.clone();
        }
        Some(value)
    }

    /// Adds many entries. An empty map takes them in one step.
    pub(crate) fn extend(&mut self, entries: impl Iterator<Item = (K, V)>) {
        if self.len > 0 {
            return entries.for_each(|(key, value)| self.insert(key, value));
        }
        let mut entries = Vec::from_iter(entries);
        entries.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        entries.dedup_by(|one, other| one.0 == other.0);
        self.len = entries.len();
        let (mut entries, mut level) = (entries.into_iter(), Vec::new());
        while entries.len() > 0 {
            let (keys, values) = entries.by_ref().take(MAX_LEN).unzip();
            level.push(Arc::new(Node { keys, items: Items::Values(values) }));
        }
        while level.len() > 1 {
            level = level.chunks(MAX_LEN).map(|children| Node::branch(children.to_vec())).collect();
        }
        if let Some(root) = level.pop() {
            self.root = root;
        }
    }
}

impl<K: Ord + Clone, V: Clone> Node<K, V> {
    fn branch(children: Vec<Arc<Self>>) -> Arc<Self> {
        let keys = children.iter().map(|child| child.keys[0].clone()).collect();
        Arc::new(Self { keys, items: Items::Children(children) })
    }

    /// Returns the keys and values of the leaf in which `key` belongs, or of the first leaf. The last
    /// result is a key that belongs in the next leaf, if there is one.
    fn leaf_for<'n>(&'n self, key: Option<&K>) -> (&'n [K], &'n [V], Option<&'n K>) {
        let (mut node, mut next_leaf) = (self, None);
        loop {
            match &node.items {
                Items::Values(values) => return (&node.keys, values, next_leaf),
                Items::Children(children) => {
                    let at = key.map_or(0, |key| child_for(&node.keys, key));
                    next_leaf = node.keys.get(at + 1).or(next_leaf);
                    node = &children[at];
                }
            }
        }
    }

    fn last_key(&self) -> Option<&K> {
        match &self.items {
            Items::Values(_) => self.keys.last(),
            Items::Children(children) => children.iter().rev().find_map(|child| child.last_key()),
        }
    }

    /// Returns whether the key is new. The caller splits this node if it has become too long.
    fn insert(&mut self, key: K, value: V) -> bool {
        match &mut self.items {
            Items::Values(values) => match self.keys.binary_search(&key) {
                Ok(at) => {
                    values[at] = value;
                    false
                }
                Err(at) => {
                    insert_exact(&mut self.keys, at, key);
                    insert_exact(values, at, value);
                    true
                }
            },
            Items::Children(children) => {
                let at = child_for(&self.keys, &key);
                let is_new = Arc::make_mut(&mut children[at]).insert(key, value);
                split_child(&mut self.keys, children, at);
                is_new
            }
        }
    }

    fn remove(&mut self, key: &K) -> Option<V> {
        match &mut self.items {
            Items::Values(values) => {
                let at = self.keys.binary_search(key).ok()?;
                self.keys.remove(at);
                Some(values.remove(at))
            }
            Items::Children(children) => {
                let at = child_for(&self.keys, key);
                let value = Arc::make_mut(&mut children[at]).remove(key);
                if children[at].keys.len() < MIN_LEN && children.len() > 1 {
                    let right = at.max(1);
                    self.keys.remove(right);
                    let merged = Arc::unwrap_or_clone(children.remove(right));
                    Arc::make_mut(&mut children[right - 1]).append(merged);
                    split_child(&mut self.keys, children, right - 1);
                }
                value
            }
        }
    }

    fn append(&mut self, right: Self) {
        self.keys.extend(right.keys);
        match (&mut self.items, right.items) {
            (Items::Values(values), Items::Values(more)) => values.extend(more),
            (Items::Children(children), Items::Children(more)) => children.extend(more),
            _ => unreachable!("invariant: all leaves are equally deep"),
        }
    }

    /// Returns the second half.
    fn split_if_too_long(&mut self) -> Option<Arc<Self>> {
        if self.keys.len() <= MAX_LEN {
            return None;
        }
        let items = match &mut self.items {
            Items::Values(values) => Items::Values(second_half(values)),
            Items::Children(children) => Items::Children(second_half(children)),
        };
        Some(Arc::new(Self { keys: second_half(&mut self.keys), items }))
    }
}

fn child_for<K: Ord>(keys: &[K], key: &K) -> usize {
    keys[1..].partition_point(|bound| bound <= key)
}

fn split_child<K: Ord + Clone, V: Clone>(
    keys: &mut Vec<K>,
    children: &mut Vec<Arc<Node<K, V>>>,
    at: usize,
) {
    if let Some(right) = Arc::make_mut(&mut children[at]).split_if_too_long() {
        insert_exact(keys, at + 1, right.keys[0].clone());
        insert_exact(children, at + 1, right);
    }
}

/// Inserts without doubling the capacity.
fn insert_exact<T>(items: &mut Vec<T>, at: usize, item: T) {
    items.reserve_exact(1);
    items.insert(at, item);
}

fn second_half<T>(items: &mut Vec<T>) -> Vec<T> {
    let second = items.split_off(items.len() / 2);
    items.shrink_to_fit();
    second
}

impl<K, V> Default for LargeMap<K, V> {
    fn default() -> Self {
        Self { root: Arc::new(Node { keys: Vec::new(), items: Items::Values(Vec::new()) }), len: 0 }
    }
}

impl<K: Ord + Clone + fmt::Debug, V: Clone + fmt::Debug> fmt::Debug for LargeMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.range(..)).finish()
    }
}

#[derive(Clone)]
pub(crate) struct LargeSet<K>(LargeMap<K, ()>);

impl<K: Ord + Clone> LargeSet<K> {
    pub(crate) fn range(&self, range: impl RangeBounds<K>) -> impl Iterator<Item = &K> {
        self.0.range(range).map(|(key, ())| key)
    }

    pub(crate) fn insert(&mut self, key: K) {
        self.0.insert(key, ());
    }

    /// Returns whether the key was there.
    pub(crate) fn remove(&mut self, key: &K) -> bool {
        self.0.remove(key).is_some()
    }

    pub(crate) fn extend(&mut self, keys: impl Iterator<Item = K>) {
        self.0.extend(keys.map(|key| (key, ())));
    }
}

impl<K> Default for LargeSet<K> {
    fn default() -> Self {
        Self(LargeMap::default())
    }
}

impl<K: Ord + Clone + fmt::Debug> fmt::Debug for LargeSet<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.range(..)).finish()
    }
}

//! The attributes of an object: as messages have them, and as the state keeps them.

use std::collections::BTreeSet;

use keystead_kmip_wire::attribute_rules::{Rule, Setter, is_custom, rule_named, rule_of};
use keystead_kmip_wire::codes::Reason;
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::{Item, Value, encode_all};

use crate::fault::Fault;
use crate::fields::{Fields, wrong_type};

/// The limits for what clients set. The server's own attributes always have room.
const MAX_ATTRIBUTES: usize = 100;
const MAX_ATTRIBUTE_BYTES: usize = 16 * 1024;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AttributeName {
    /// With its tag.
    Standard(u32),
    /// It begins with `x-`, or with `y-` if another server has set it.
    Custom(String),
}

impl AttributeName {
    /// Returns `None` for an attribute that Keystead does not keep.
    pub fn find(name: &str) -> Option<Self> {
        match is_custom(name) {
            true => Some(Self::Custom(name.to_owned())),
            false => rule_named(name).map(|rule| Self::Standard(rule.tag)),
        }
    }

    pub fn parse(name: &str) -> Result<Self, Fault> {
        Self::find(name).ok_or_else(|| {
            Fault::unsupported(format!("Keystead does not keep the attribute {name:?}."))
        })
    }

    pub fn as_str(&self) -> &str {
        match self {
            Self::Standard(tag) => tags::name(*tag).unwrap_or_default(),
            Self::Custom(name) => name,
        }
    }

    fn rule(&self) -> Option<&'static Rule> {
        if let Self::Standard(tag) = self { rule_of(*tag) } else { None }
    }

    pub fn setter(&self) -> Setter {
        match self.rule() {
            Some(rule) => rule.setter,
            None if self.as_str().starts_with("x-") => Setter::Client,
            None => Setter::Server,
        }
    }

    pub fn has_many_instances(&self) -> bool {
        self.rule().is_none_or(|rule| rule.has_many_instances)
    }

    pub fn is_in_version(&self, minor: i32) -> bool {
        self.rule().is_none_or(|rule| rule.since <= minor)
    }
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Attribute {
    pub name: AttributeName,
    /// It stays the same when other instances are deleted.
    pub index: i32,
    pub value: Value,
}

impl Attribute {
    pub fn standard(tag: u32, value: Value) -> Self {
        Self { name: AttributeName::Standard(tag), index: 0, value }
    }

    /// Reads an Attribute structure, and checks the type of its value.
    pub fn read(item: Item) -> Result<Self, Fault> {
        let mut fields = Fields::of(item)?;
        let name = AttributeName::parse(&fields.required(tags::ATTRIBUTE_NAME, Fields::text)?)?;
        let index = fields.integer(tags::ATTRIBUTE_INDEX)?.unwrap_or(0);
        let value = fields.required(tags::ATTRIBUTE_VALUE, Fields::take)?;
        fields.finish()?;
        let attribute = Self { name, index, value };
        let has_type = attribute.name.rule().is_none_or(|rule| rule.kind == attribute.value.kind());
        if !has_type || (attribute.is(tags::NAME) && attribute.name_value().is_none()) {
            let name = attribute.name.as_str();
            return Err(Fault::invalid(format!("The value of {name} has the wrong type.")));
        }
        Ok(attribute)
    }

    pub fn is(&self, tag: u32) -> bool {
        self.name == AttributeName::Standard(tag)
    }

    /// Returns the text of a Name.
    pub fn name_value(&self) -> Option<&str> {
        self.is(tags::NAME).then(|| self.value.child(tags::NAME_VALUE)?.as_text())?
    }

    pub fn to_item(&self) -> Item {
        let index = (self.index != 0).then(|| Item::integer(tags::ATTRIBUTE_INDEX, self.index));
        let name = Item::text(tags::ATTRIBUTE_NAME, self.name.as_str());
        let value = Item::new(tags::ATTRIBUTE_VALUE, self.value.clone());
        Item::structure(tags::ATTRIBUTE, [name].into_iter().chain(index).chain([value]))
    }

    /// The first instance of a standard attribute is kept under its own tag, which is shorter.
    pub fn to_stored(&self) -> Item {
        match self.name {
            AttributeName::Standard(tag) if self.index == 0 => Item::new(tag, self.value.clone()),
            _ => self.to_item(),
        }
    }

    pub fn from_stored(item: Item) -> Result<Self, Fault> {
        match item.tag {
            tags::ATTRIBUTE => Self::read(item),
            tag => Ok(Self::standard(tag, item.value)),
        }
    }
}

#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Attributes(pub Vec<Attribute>);

impl Attributes {
    /// Takes a Template-Attribute, or one of its kinds for key pairs.
    pub fn read_template(payload: &mut Fields, tag: u32) -> Result<Self, Fault> {
        let mut attributes = Self::default();
        let Some(mut template) = payload.structure(tag)? else { return Ok(attributes) };
        if !template.take_all(tags::NAME).is_empty() {
            return Err(Fault::unsupported("Keystead has no templates. Send the attributes."));
        }
        attributes.add_from_creator(template).map(|()| attributes)
    }

    /// Adds the attributes that a client gives a new object. `fields` must have nothing else.
    pub fn add_from_creator(&mut self, mut fields: Fields) -> Result<(), Fault> {
        for attribute in read_all(&mut fields)? {
            if attribute.name.setter() == Setter::Server {
                let name = attribute.name.as_str();
                return Err(Fault::invalid(format!("Only the server sets {name}.")));
            }
            self.add_unless_repeated(attribute)?;
        }
        fields.finish()
    }

    pub fn instances<'a>(&'a self, name: &AttributeName) -> impl Iterator<Item = &'a Attribute> {
        self.0.iter().filter(move |one| one.name == *name)
    }

    /// Returns the first instance of a standard attribute.
    pub fn get(&self, tag: u32) -> Option<&Value> {
        self.0.iter().find(|one| one.is(tag)).map(|one| &one.value)
    }

    pub fn date(&self, tag: u32) -> Option<i64> {
        self.get(tag)?.as_date()
    }

    /// Sets a standard attribute that has one instance.
    pub fn set(&mut self, tag: u32, value: Value) {
        match self.0.iter_mut().find(|one| one.is(tag)) {
            Some(old) => old.value = value,
            None => self.0.push(Attribute::standard(tag, value)),
        }
    }

    pub fn remove(&mut self, tag: u32) {
        self.0.retain(|one| !one.is(tag));
    }

    /// Adds an instance, and returns it with its index.
    pub fn add(&mut self, attribute: Attribute) -> Result<Attribute, Fault> {
        let last = self.instances(&attribute.name).map(|one| one.index).max();
        if last.is_some() && !attribute.name.has_many_instances() {
            let text = format!("The object can have only one {}.", attribute.name.as_str());
            return Err(Fault::new(Reason::IllegalOperation, text));
        }
        let index = last.map_or(Some(0), |last| last.checked_add(1)).ok_or_else(Fault::internal)?;
        self.0.push(Attribute { index, ..attribute.clone() });
        Ok(Attribute { index, ..attribute })
    }

    /// Some clients give a value twice, such as the algorithm in the template and in the key block.
    pub fn add_unless_repeated(&mut self, attribute: Attribute) -> Result<(), Fault> {
        if self.instances(&attribute.name).any(|one| one.value == attribute.value) {
            return Ok(());
        }
        let name = attribute.name.as_str().to_owned();
        let added = self.add(attribute).map(drop);
        added.map_err(|_| Fault::invalid(format!("{name} is given with two different values.")))
    }

    /// Adds more specific attributes. One that has a single instance replaces the one that is there.
    pub fn override_with(&mut self, others: Self) -> Result<(), Fault> {
        for attribute in others.0 {
            if !attribute.name.has_many_instances() {
                self.0.retain(|one| one.name != attribute.name);
            }
            self.add_unless_repeated(attribute)?;
        }
        Ok(())
    }

    pub fn add_link(&mut self, link_type: u32, id: &str) -> Result<(), Fault> {
        let link = vec![
            Item::enumeration(tags::LINK_TYPE, link_type),
            Item::text(tags::LINKED_OBJECT_IDENTIFIER, id),
        ];
        self.add(Attribute::standard(tags::LINK, Value::Structure(link))).map(drop)
    }

    /// Returns the texts of the Name attributes.
    pub fn names(&self) -> Vec<String> {
        self.0.iter().filter_map(Attribute::name_value).map(str::to_owned).collect()
    }

    pub fn check_limits(&self) -> Result<(), Fault> {
        let of_client = self.0.iter().filter(|one| {
            !matches!((&one.name, one.name.setter()), (AttributeName::Standard(_), Setter::Server))
        });
        let stored = Vec::from_iter(of_client.map(Attribute::to_stored));
        if stored.len() > MAX_ATTRIBUTES || encode_all(&stored).len() > MAX_ATTRIBUTE_BYTES {
            return Err(too_many());
        }
        Ok(())
    }
}

/// Takes all Attribute structures out of a structure.
pub(crate) fn read_all(fields: &mut Fields) -> Result<Vec<Attribute>, Fault> {
    let items = fields.take_all(tags::ATTRIBUTE);
    if items.len() > MAX_ATTRIBUTES {
        return Err(too_many());
    }
    items.into_iter().map(Attribute::read).collect()
}

pub(crate) fn take_attribute_names(fields: &mut Fields) -> Result<Vec<String>, Fault> {
    let items = fields.take_all(tags::ATTRIBUTE_NAME);
    let names = items.iter().map(|name| name.value.as_text().map(str::to_owned));
    let names =
        names.collect::<Option<Vec<_>>>().ok_or_else(|| wrong_type(tags::ATTRIBUTE_NAME))?;
    if names.len() > 2 * MAX_ATTRIBUTES || BTreeSet::from_iter(&names).len() < names.len() {
        let text = format!("Name at most {} attributes, and each only once.", 2 * MAX_ATTRIBUTES);
        return Err(Fault::new(Reason::InvalidMessage, text));
    }
    Ok(names)
}

/// As the specification says, an attribute that the object lacks is left out.
pub(crate) fn attributes_named(all: &[Attribute], names: &[String]) -> Vec<Item> {
    let names = names.iter().filter_map(|name| AttributeName::find(name));
    let found = names.flat_map(|name| all.iter().filter(move |attribute| attribute.name == name));
    found.map(Attribute::to_item).collect()
}

fn too_many() -> Fault {
    let kib = MAX_ATTRIBUTE_BYTES / 1024;
    Fault::invalid(format!(
        "An object has at most {MAX_ATTRIBUTES} attributes, with {kib} KiB in all."
    ))
}

#[cfg(test)]
mod tests;

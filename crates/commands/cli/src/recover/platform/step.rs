//! One thing that an operator must do.

pub struct Step {
    sentence: String,
    /// Commands to run, or things to go through.
    items: Vec<String>,
}

impl Step {
    pub fn new(sentence: impl Into<String>, items: impl IntoIterator<Item = String>) -> Self {
        Self { sentence: sentence.into(), items: Vec::from_iter(items) }
    }

    /// Returns the lines of a numbered list, with its heading.
    pub fn list(steps: &[Self]) -> Vec<String> {
        if steps.is_empty() {
            return Vec::new();
        }
        let mut lines = vec![String::new(), "Left to do:".to_owned()];
        for (position, step) in steps.iter().enumerate() {
            lines.push(format!("{}. {}", position + 1, step.sentence));
            lines.extend(step.items.iter().map(|item| format!("     {item}")));
        }
        lines
    }
}

impl From<String> for Step {
    fn from(sentence: String) -> Self {
        Self::new(sentence, [])
    }
}

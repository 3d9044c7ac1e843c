//! Pairs the operations that create items with those that read them: by links, by paths, and by schemas.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::document::entries;
use crate::operation::{Operation, is_within};
use crate::words::{is_among, is_id, label, plain, singular, words};

/// A kind of item. Its operations are indices into the description's list.
pub(crate) struct Resource<'d> {
    /// Unique among the resources, and fit for the name of a load.
    pub(crate) name: String,
    /// What the description calls one item, in [`plain`] form.
    pub(crate) noun: String,
    pub(crate) create: usize,
    pub(crate) read: usize,
    /// The operations that may update an item, the best first.
    pub(crate) updates: Vec<usize>,
    pub(crate) delete: Option<usize>,
    /// How many parameters at the start of the item's path belong to its parents.
    pub(crate) inherited: usize,
    /// The remaining ones, which identify the item, each with the variable that holds it.
    pub(crate) keys: Vec<(&'d str, String)>,
    /// The `parameters` of the link from the creation to the read, or `null`.
    pub(crate) link: &'d Value,
}

pub(crate) struct Resources<'d> {
    pub(crate) operations: &'d [Operation<'d>],
    pub(crate) all: Vec<Resource<'d>>,
    /// The usable operations by shape and method.
    routes: BTreeMap<(&'d str, &'d str), usize>,
    /// The resources by the shape of their items' path.
    by_item: BTreeMap<&'d str, usize>,
    by_noun: BTreeMap<String, Vec<usize>>,
    creations: BTreeSet<usize>,
    names: BTreeSet<String>,
}

impl<'d> Resources<'d> {
    /// Finds the resources among the operations with the indices `usable`.
    pub(crate) fn find(operations: &'d [Operation<'d>], usable: &[usize]) -> Self {
        let route = |&index: &usize| ((&*operations[index].shape, &*operations[index].method), index);
        let mut found = Self {
            operations,
            all: Vec::new(),
            // Of two paths with one shape, the first counts.
            routes: usable.iter().rev().map(route).collect(),
            by_item: BTreeMap::new(),
            by_noun: BTreeMap::new(),
            creations: BTreeSet::new(),
            names: BTreeSet::new(),
        };
        let indices = |test: fn(&Operation<'_>) -> bool| -> Vec<usize> {
            usable
                .iter()
                .copied()
                .filter(|index| test(&operations[*index]))
                .collect()
        };
        let mut reads =
            indices(|read| read.method == "GET" && read.shape.ends_with("{}") && read.only_reads());
        // Parents come before their children, and the plainest way to read an item before the others.
        reads.sort_by_key(|read| operations[*read].shape.matches("{}").count());
        let posts = indices(|post| post.method == "POST" && post.may_create());
        found.pair_by_links(&posts, &reads);
        found.pair_by_paths(&reads);
        found.pair_by_schemas(&posts, &reads);
        found
    }

    /// A link says which read takes its parameters from the response to a creation.
    fn pair_by_links(&mut self, posts: &[usize], reads: &[usize]) {
        let operations = self.operations;
        let by_id: BTreeMap<_, _> = reads.iter().map(|&read| (operations[read].id(), read)).collect();
        let by_node: BTreeMap<_, _> = reads
            .iter()
            .map(|&read| (address(operations[read].node), read))
            .collect();
        for &post in posts {
            let document = operations[post].document;
            let links = operations[post]
                .response()
                .map_or(&Value::Null, |response| &response["links"]);
            for link in entries(links).map_while(|(_, link)| document.spend(1).ok().map(|()| link)) {
                let link = document.resolve(link).unwrap_or(&Value::Null);
                let referenced = link["operationRef"]
                    .as_str()
                    .and_then(|target| document.follow(target).ok());
                let read = match link["operationId"].as_str() {
                    Some(id) => by_id.get(id),
                    None => referenced.and_then(|node| by_node.get(&address(node))),
                };
                // A link may also lead to something else, such as the item's owner, so a read by path has priority.
                let by_path = self
                    .routes
                    .get(&(&*format!("{}/{{}}", operations[post].shape), "GET"))
                    .copied();
                if let Some(&read) = read.filter(|read| by_path.is_none_or(|by_path| by_path == **read)) {
                    self.add(post, read, &link["parameters"]);
                }
            }
        }
    }

    /// `GET /orders/{id}` reads what `POST /orders` creates, or else a `PUT` or `POST` of `/orders/{id}`.
    fn pair_by_paths(&mut self, reads: &[usize]) {
        let operations = self.operations;
        for &read in reads {
            let item = &*operations[read].shape;
            // Some services have `POST /orders` and `GET /order/{id}`.
            let collections = item
                .strip_suffix("/{}")
                .map(|path| [path.to_owned(), format!("{path}s")]);
            let post =
                (collections.iter().flatten()).find_map(|path| self.routes.get(&(&**path, "POST")).copied());
            let post =
                post.filter(|post| operations[*post].may_create() && !self.is_item(&operations[*post].shape));
            let keyed = ["POST", "PUT"]
                .into_iter()
                .filter_map(|method| self.routes.get(&(item, method)))
                .find(|keyed| {
                    let keyed = &operations[**keyed];
                    keyed.mentions("create creates upsert")
                        || (keyed.method == "PUT" && keyed.node["responses"].get("201").is_some())
                });
            // Beside a `POST` that creates the item at its own path, that of the collection may create several.
            let own_post = keyed.filter(|keyed| {
                operations[**keyed].method == "POST" && !operations[**keyed].mentions("update updates")
            });
            if let Some(create) = own_post.copied().or(post).or(keyed.copied()) {
                self.add(create, read, &Value::Null);
            }
        }
    }

    /// `GET /repos/{owner}/{repo}` reads what `POST /user/repos` creates, if both return the same named schema.
    fn pair_by_schemas(&mut self, posts: &[usize], reads: &[usize]) {
        let operations = self.operations;
        let signature = |index: usize| {
            let operation = &operations[index];
            let node = operation
                .response_node()
                .ok()
                .filter(|node| node["$ref"].is_string())?;
            Some((
                address(operation.document.resolve(node).ok()?),
                operation.literal_segments().next()?,
            ))
        };
        // The creation that needs the fewest other items is inserted last, and so stays.
        let mut posts: Vec<usize> = posts
            .iter()
            .copied()
            .filter(|post| !operations[*post].shape.ends_with("{}"))
            .collect();
        posts.sort_by_key(|post| std::cmp::Reverse(operations[*post].shape.matches("{}").count()));
        let creators: BTreeMap<_, _> = posts
            .iter()
            .filter_map(|&post| Some((signature(post)?, post)))
            .collect();
        for &read in reads {
            if let Some(&create) = signature(read).and_then(|signature| creators.get(&signature)) {
                self.add(create, read, &Value::Null);
            }
        }
    }

    /// Whether this is the path of a single item, to which a `POST` is an update.
    fn is_item(&self, shape: &str) -> bool {
        self.by_item.contains_key(shape)
    }

    /// Adds a resource, unless one of the two operations has one already.
    fn add(&mut self, create: usize, read: usize, link: &'d Value) {
        let (creation, item) = (&self.operations[create], &self.operations[read]);
        let parameters = item.path_parameters();
        let shared = creation
            .shape
            .split('/')
            .zip(item.shape.split('/'))
            .take_while(|(a, b)| a == b);
        let shared: usize = shared.map(|(segment, _)| segment.matches("{}").count()).sum();
        // A creation at the item's own path has its key there too.
        let inherited = shared.saturating_sub(usize::from(creation.shape == item.shape));
        if inherited >= parameters.len() || self.is_item(&item.shape) || !self.creations.insert(create) {
            return;
        }

        let mut nouns = item.literal_segments().map(singular);
        let noun = nouns.next().unwrap_or_else(|| "item".to_owned());
        let qualified = nouns.map(|outer| label(&format!("{outer}-{noun}")));
        let free = std::iter::once(label(&noun))
            .chain(qualified)
            .find(|name| !self.names.contains(name));
        let name = free.unwrap_or_else(|| format!("{}-{}", label(&noun), self.all.len()));
        self.names.insert(name.clone());

        let stem = name.replace('-', "_");
        let key = |(index, &parameter): (usize, &&'d str)| match index + 1 == parameters.len() {
            true if is_id(parameter) => (parameter, format!("{stem}_id")),
            true => (parameter, format!("{stem}_key")),
            false => (parameter, format!("{stem}_by_{}", words(parameter).join("_"))),
        };
        let route = |method| self.routes.get(&(&*item.shape, method)).copied();
        let post = route("POST").filter(|post| self.operations[*post].mentions("update updates edit modify"));
        let resource = Resource {
            name,
            noun: plain(&noun),
            create,
            read,
            updates: [route("PATCH"), route("PUT"), post]
                .into_iter()
                .flatten()
                .collect(),
            delete: route("DELETE"),
            inherited,
            keys: parameters.iter().enumerate().skip(inherited).map(key).collect(),
            link,
        };
        self.by_item.insert(&item.shape, self.all.len());
        self.by_noun
            .entry(resource.noun.clone())
            .or_default()
            .push(self.all.len());
        self.all.push(resource);
    }

    /// For each parameter in the path of `operation`, the resource whose key it is and the variable of that key.
    pub(crate) fn owners(&self, operation: &Operation<'_>) -> Vec<Option<(usize, &str)>> {
        let mut owners = vec![None; operation.path_parameters().len()];
        for (at, _) in operation.shape.match_indices("{}") {
            if let Some(&index) = self.by_item.get(&operation.shape[..at + 2]) {
                let resource = &self.all[index];
                for (owner, (_, variable)) in owners.iter_mut().skip(resource.inherited).zip(&resource.keys) {
                    *owner = Some((index, variable.as_str()));
                }
            }
        }
        owners
    }

    /// The resource that a field such as `team_id` in a request to `operation` refers to, and the variable of its key.
    pub(crate) fn referred_to(&self, field: &str, operation: &Operation<'_>) -> Option<(usize, &str)> {
        let mut words = words(field);
        words.pop_if(|word| is_id(word) || is_among(word, "key name slug"));
        // Words before the noun may state its role: `from_account`.
        let candidates =
            (0..words.len()).find_map(|start| self.by_noun.get(&singular(&words[start..].concat())))?;
        operation.document.spend(candidates.len()).ok()?;
        // Its parents must be among those of the operation.
        let is_in_reach = |index: &&usize| {
            let creation = &self.operations[self.all[**index].create].shape;
            let parents = creation
                .match_indices("{}")
                .take(self.all[**index].inherited)
                .last();
            parents.is_none_or(|(at, _)| is_within(&operation.shape, &creation[..at + 2]))
        };
        let &index = candidates
            .iter()
            .filter(is_in_reach)
            .max_by_key(|index| self.all[**index].inherited)?;
        Some((index, &self.all[index].keys.last()?.1))
    }
}

/// Identifies a node of the description.
fn address(node: &Value) -> usize {
    std::ptr::from_ref(node).addr()
}

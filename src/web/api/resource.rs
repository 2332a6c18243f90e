//! [`Resource`]: a table of operations, from which both the router and the description of the API are built.
//!
//! The types of an operation's query, body and response come from its handler's signature. A handler that reads or writes
//! bytes itself names them with [`Resource::takes`] and [`Resource::returns`]. Schemas exist only in test builds, where
//! `web/contract.rs` generates the committed description from them.

use std::marker::PhantomData;

use axum::extract::{Extension, State};
use axum::handler::Handler;
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::Response;
use axum::routing::{MethodFilter, MethodRouter, on};
use axum::{Json, Router};
use bytes::Bytes;
use rmq_lite_admin::Problem;
#[cfg(test)]
pub(crate) use schemars::JsonSchema as Described;

use super::extract::{InPath, InQuery, JsonBody};

/// The media type of most bodies.
pub(crate) const JSON: &str = "application/json";

/// A type that has a JSON schema in test builds.
#[cfg(not(test))]
pub(crate) trait Described {}
#[cfg(not(test))]
impl<T> Described for T {}

/// Operations that belong together, with paths below `/api/v1`.
pub(crate) struct Resource<S> {
    operations: Vec<(Operation, MethodRouter<S>)>,
}

/// The description of one method of one path.
#[cfg_attr(not(test), allow(dead_code))]
pub(crate) struct Operation {
    pub(crate) method: Method,
    pub(crate) path: &'static str,
    pub(crate) summary: &'static str,
    pub(crate) query: Option<Shape>,
    /// By media type, as is `response`.
    pub(crate) body: Vec<(&'static str, Shape)>,
    pub(crate) response: Vec<(&'static str, Shape)>,
    /// Optional request headers, each with its description.
    pub(crate) headers: Vec<(&'static str, &'static str)>,
    /// Problems with evidence: the status, when it occurs, and the further members.
    pub(crate) problems: Vec<(StatusCode, &'static str, Shape)>,
}

/// Describes a value that has one of two types.
pub(crate) struct Either<A, B>(PhantomData<(A, B)>);

#[cfg(test)]
impl<A: Described, B: Described> Described for Either<A, B> {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> std::borrow::Cow<'static, str> {
        format!("{}Or{}", A::schema_name(), B::schema_name()).into()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({"anyOf": [generator.subschema_for::<A>(), generator.subschema_for::<B>()]})
    }
}

/// Gives the schema of a type.
pub(crate) struct Shape(#[cfg(test)] pub(crate) fn(&mut schemars::SchemaGenerator) -> schemars::Schema);

impl Shape {
    #[allow(clippy::extra_unused_type_parameters)] // unused outside test builds
    fn of<T: Described>() -> Self {
        Self(
            #[cfg(test)]
            schemars::SchemaGenerator::subschema_for::<T>,
        )
    }
}

impl<S: Clone + Send + Sync + 'static> Resource<S> {
    pub(crate) fn new() -> Self {
        Self { operations: Vec::new() }
    }

    /// Adds an operation. `summary` is its sentence in the reference.
    pub(crate) fn on<H, T: 'static, A>(
        mut self,
        method: Method,
        path: &'static str,
        summary: &'static str,
        handler: H,
    ) -> Self
    where
        H: Handler<T, S> + Signature<A>,
    {
        let route = on(MethodFilter::try_from(method.clone()).expect("a standard method"), handler);
        let mut operation = Operation {
            method,
            path,
            summary,
            query: None,
            body: Vec::new(),
            response: Vec::new(),
            headers: Vec::new(),
            problems: Vec::new(),
        };
        H::describe(&mut operation);
        self.operations.push((operation, route));
        self
    }

    /// Wraps the last operation, for example in a layer.
    pub(crate) fn wrap(mut self, wrap: impl FnOnce(MethodRouter<S>) -> MethodRouter<S>) -> Self {
        let (operation, route) = self.operations.pop().expect("an operation comes first");
        self.operations.push((operation, wrap(route)));
        self
    }

    /// Names a body that the last operation reads by itself.
    pub(crate) fn takes<T: Described>(mut self, media_type: &'static str) -> Self {
        self.last().body.push((media_type, Shape::of::<T>()));
        self
    }

    /// Names a response that the last operation writes by itself; of a stream, `T` is one event or line.
    pub(crate) fn returns<T: Described>(mut self, media_type: &'static str) -> Self {
        self.last().response.push((media_type, Shape::of::<T>()));
        self
    }

    /// Names an optional request header that the last operation reads.
    pub(crate) fn header(mut self, name: &'static str, description: &'static str) -> Self {
        self.last().headers.push((name, description));
        self
    }

    /// Names a problem of the last operation that has the fields of `T` as further members.
    pub(crate) fn rejects<T: Described>(mut self, status: StatusCode, description: &'static str) -> Self {
        self.last().problems.push((status, description, Shape::of::<T>()));
        self
    }

    /// Adds the operations of another resource.
    pub(crate) fn and(mut self, other: Self) -> Self {
        self.operations.extend(other.operations);
        self
    }

    /// Builds the router; `wrap` is applied to each operation.
    pub(crate) fn into_router(self, wrap: fn(&Operation, MethodRouter<S>) -> MethodRouter<S>) -> Router<S> {
        let add = |router: Router<S>, (operation, route): (Operation, _)| {
            router.route(operation.path, wrap(&operation, route))
        };
        self.operations.into_iter().fold(Router::new(), add)
    }

    #[cfg(test)]
    pub(crate) fn into_operations(self) -> Vec<Operation> {
        self.operations.into_iter().map(|(operation, _)| operation).collect()
    }

    fn last(&mut self) -> &mut Operation {
        &mut self.operations.last_mut().expect("an operation comes first").0
    }
}

impl Resource<()> {
    /// Converts operations that need no state, so that their handlers are compiled once for all routers.
    pub(crate) fn with_any_state<S>(self) -> Resource<S> {
        Resource {
            operations: self
                .operations
                .into_iter()
                .map(|(operation, route)| (operation, route.with_state(())))
                .collect(),
        }
    }
}

/// An argument or the result of a handler.
pub(crate) trait Part {
    /// Adds what the type says about the operation, if anything.
    fn describe(_: &mut Operation) {}
}

impl<T> Part for State<T> {}
impl<T> Part for Extension<T> {}
impl<T> Part for Option<Extension<T>> {}
impl<T> Part for InPath<T> {}
impl Part for HeaderMap {}
impl Part for Bytes {}
impl Part for Result<Bytes, axum::extract::rejection::BytesRejection> {}
impl Part for Response {}

impl<T: Described> Part for InQuery<T> {
    fn describe(operation: &mut Operation) {
        operation.query = Some(Shape::of::<T>());
    }
}

impl<T: Described> Part for JsonBody<T> {
    fn describe(operation: &mut Operation) {
        operation.body.push((JSON, Shape::of::<T>()));
    }
}

impl<T: Described> Part for Json<T> {
    fn describe(operation: &mut Operation) {
        operation.response.push((JSON, Shape::of::<T>()));
    }
}

impl<T: Part> Part for Result<T, Problem> {
    fn describe(operation: &mut Operation) {
        T::describe(operation);
    }
}

/// A handler with the arguments `A`.
pub(crate) trait Signature<A> {
    fn describe(operation: &mut Operation);
}

macro_rules! signatures {
    ($(($($argument:ident),*))*) => {$(
        impl<F, R, $($argument: Part),*> Signature<($($argument,)*)> for F
        where
            F: FnOnce($($argument),*) -> R,
            R: Future<Output: Part>,
        {
            fn describe(operation: &mut Operation) {
                $($argument::describe(operation);)*
                R::Output::describe(operation);
            }
        }
    )*};
}

signatures! { () (A) (A, B) (A, B, C) (A, B, C, D) (A, B, C, D, E) (A, B, C, D, E, G) }

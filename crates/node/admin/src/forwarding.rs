//! Connects tonic's traits with the handlers, which are ordinary methods of `AdminService`.
//!
//! Inside `#[async_trait]`, each method has lifetime bounds of its own. The compiler then proves again
//! for each handler that the whole node is `Send`, which doubles the time to check this crate.

/// Implements a service's trait by calling the methods of the same names.
macro_rules! forward_to_handlers {
    (
        impl $service:ident;
        $(type $stream:ident = $stream_type:ty;)*
        $(fn $name:ident($input:ty) -> $output:ty;)*
    ) => {
        impl $service for AdminService {
            $(type $stream = $stream_type;)*

            $(fn $name<'service, 'future>(
                &'service self,
                request: Request<$input>,
            ) -> futures::future::BoxFuture<'future, Result<Response<$output>, Status>>
            where
                'service: 'future,
                Self: 'future,
            {
                // This function has no lifetime bounds, so all handlers share the compiler's proofs.
                fn boxed(
                    service: &AdminService,
                    request: Request<$input>,
                ) -> futures::future::BoxFuture<'_, Result<Response<$output>, Status>> {
                    Box::pin(service.$name(request))
                }
                boxed(self, request)
            })*
        }
    };
}

pub(crate) use forward_to_handlers;

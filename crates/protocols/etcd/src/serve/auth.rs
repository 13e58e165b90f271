//! The Auth service: passwords are hashed and checked here, on their own threads; everything else is decided by the
//! leader.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use frontend::security::credentials::Login;
use node::View;
use std::sync::Arc;
use tonic::{Request, Response, Status};

use super::shared::{permit_root, unix_seconds};
use super::{Shared, call};
use crate::auth::accounts::{self, StoredUser};
use crate::auth::{Caller, ROOT, passwords, permit};
use crate::command::EnableAuth;
use crate::error::Refusal;
use crate::tables::signed;
use crate::wire::authpb::Permission;
use crate::wire::etcdserverpb as pb;
use crate::wire::etcdserverpb::auth_server::Auth;

/// Methods that are decided by the leader as they come.
macro_rules! passed_on {
    ($($method:ident($request:ident) -> $response:ident;)* { $($other:item)* }) => {
        #[tonic::async_trait]
        impl Auth for Shared {
            $(
                async fn $method(&self, request: Request<pb::$request>) -> Result<Response<pb::$response>, Status> {
                    self.submit(&self.caller(&request)?, request.get_ref()).await
                }
            )*
            $($other)*
        }
    };
}

passed_on! {
    auth_disable(AuthDisableRequest) -> AuthDisableResponse;
    user_delete(AuthUserDeleteRequest) -> AuthUserDeleteResponse;
    user_grant_role(AuthUserGrantRoleRequest) -> AuthUserGrantRoleResponse;
    user_revoke_role(AuthUserRevokeRoleRequest) -> AuthUserRevokeRoleResponse;
    role_add(AuthRoleAddRequest) -> AuthRoleAddResponse;
    role_delete(AuthRoleDeleteRequest) -> AuthRoleDeleteResponse;
    role_grant_permission(AuthRoleGrantPermissionRequest) -> AuthRoleGrantPermissionResponse;
    role_revoke_permission(AuthRoleRevokePermissionRequest) -> AuthRoleRevokePermissionResponse;
    {
        async fn auth_enable(
            &self,
            request: Request<pb::AuthEnableRequest>,
        ) -> Result<Response<pb::AuthEnableResponse>, Status> {
            let caller = self.caller(&request)?;
            if let Some(remedies) = self.options.surroundings.open_peer_port
 && !accounts::enabled(&self.handle.view())
 {
                return Err(Status::failed_precondition(format!(
                    "etcdserver: the peer port has no TLS, so its clients would bypass the authentication: {remedies}"
                )));
            }
            self.submit(&caller, &EnableAuth { secret: passwords::secret()?.to_vec() }).await
        }

        /// Everybody may ask: whoever signs tokens himself needs the revision for them.
        async fn auth_status(
            &self,
            _request: Request<pb::AuthStatusRequest>,
        ) -> Result<Response<pb::AuthStatusResponse>, Status> {
            let view = self.view(false).await?;
            let settings = accounts::settings(&view);
            let header = self.header_of(&view);
            let enabled = settings.enabled;
            let auth_revision = settings.revision;
            Ok(Response::new(pb::AuthStatusResponse { header, enabled, auth_revision }))
        }

        async fn authenticate(
            &self,
            request: Request<pb::AuthenticateRequest>,
        ) -> Result<Response<pb::AuthenticateResponse>, Status> {
            let pb::AuthenticateRequest { name, password } = request.into_inner();
            let client = call::client().ok();
            loop {
                // Behind a barrier, so that a password changed a moment ago is the one that counts.
                let user = user_with_password(&*self.view(false).await?, &name);
                let login = Login::begin(client.as_ref().map(|client| &*client.meter), None, Some((name.as_bytes(), password.as_bytes()))).await;
                if user == Err(Refusal::AuthFailed) {
                    login.fail(None).await;
                    return Err(Refusal::AuthFailed.into());
                }
                let user = user?;

                let hash = user.password_hash.clone();
                if !self.passwords.matches(password.clone(), hash).await.map_err(passwords::refusal)? {
                    login.fail(Some(&name)).await;
                    return Err(Refusal::AuthFailed.into());
                }

                // The check took its time. If the user changed meanwhile, it said nothing about him as he is now.
                let now = self.handle.view();
                let settings = accounts::settings(&now);
                if !settings.enabled || accounts::user(&now, &name).as_ref() != Some(&user) {
                    continue;
                }

                let salt = u64::from_le_bytes(passwords::secret()?[..8].try_into().expect("eight bytes of a secret"));
                let token = self.tokens.make(settings, &name, &user, unix_seconds(), salt);
                let token = token.ok_or(Refusal::VerifyOnly)?;
                login.succeed(&name);
                return Ok(Response::new(pb::AuthenticateResponse { header: self.header_of(&now), token }));
            }
        }

        async fn user_add(
            &self,
            request: Request<pb::AuthUserAddRequest>,
        ) -> Result<Response<pb::AuthUserAddResponse>, Status> {
            let caller = self.caller(&request)?;
            let mut request = request.into_inner();
            let no_password = request.options.as_ref().is_some_and(|options| options.no_password);
            // Hashing is work: nobody gets it who would be refused anyway.
            permit_root::<pb::AuthUserAddRequest>(&self.handle.view(), &caller)?;
            if !no_password && (request.hashed_password.is_empty() || !request.password.is_empty()) {
                request.hashed_password = self.hashed(std::mem::take(&mut request.password)).await?;
            }
            request.password.clear();
            self.submit(&caller, &request).await
        }

        async fn user_change_password(
            &self,
            request: Request<pb::AuthUserChangePasswordRequest>,
        ) -> Result<Response<pb::AuthUserChangePasswordResponse>, Status> {
            let caller = self.caller(&request)?;
            let mut request = request.into_inner();
            permit_root::<pb::AuthUserChangePasswordRequest>(&self.handle.view(), &caller)?;
            if !request.password.is_empty() {
                request.hashed_password = self.hashed(std::mem::take(&mut request.password)).await?;
            }
            self.submit(&caller, &request).await
        }

        /// Everybody may look at himself.
        async fn user_get(
            &self,
            request: Request<pb::AuthUserGetRequest>,
        ) -> Result<Response<pb::AuthUserGetResponse>, Status> {
            let caller = self.caller(&request)?;
            let name = request.into_inner().name;
            let view = self.view(false).await?;
            permit::authenticated(&view, &caller)?;
            if name != caller.user {
                permit_root::<pb::AuthUserGetRequest>(&view, &caller)?;
            }
            let user = |view: &View| {
                let user = accounts::user(view, &name).ok_or(Refusal::UserNotFound)?;
                Ok(pb::AuthUserGetResponse { header: self.header_of(view), roles: user.roles })
            };
            self.respond(view, user).await
        }

        async fn user_list(
            &self,
            request: Request<pb::AuthUserListRequest>,
        ) -> Result<Response<pb::AuthUserListResponse>, Status> {
            let view = self.administration(&request).await?;
            let list = |view: &View| pb::AuthUserListResponse { header: self.header_of(view), users: accounts::users(view) };
            self.respond(view, |view| Ok(list(view))).await
        }

        /// Everybody may look at the roles he has.
        async fn role_get(
            &self,
            request: Request<pb::AuthRoleGetRequest>,
        ) -> Result<Response<pb::AuthRoleGetResponse>, Status> {
            let caller = self.caller(&request)?;
            let name = request.into_inner().role;
            let view = self.view(false).await?;
            permit::authenticated(&view, &caller)?;
            if !accounts::user(&view, &caller.user).is_some_and(|user| user.has_role(&name)) {
                permit_root::<pb::AuthRoleGetRequest>(&view, &caller)?;
            }
            let role = |view: &View| {
                let role = accounts::role(view, &name).ok_or(Refusal::RoleNotFound)?;
                let perm: Vec<Permission> = if name == ROOT { vec![permit::everything()] } else { role.key_permission };
                Ok(pb::AuthRoleGetResponse { header: self.header_of(view), perm })
            };
            self.respond(view, role).await
        }

        async fn role_list(
            &self,
            request: Request<pb::AuthRoleListRequest>,
        ) -> Result<Response<pb::AuthRoleListResponse>, Status> {
            let view = self.administration(&request).await?;
            let list = |view: &View| pb::AuthRoleListResponse { header: self.header_of(view), roles: accounts::roles(view) };
            self.respond(view, |view| Ok(list(view))).await
        }
    }
}

impl Shared {
    /// A view for a question that only an administrator may ask.
    async fn administration<T>(&self, request: &Request<T>) -> Result<Arc<View>, Status> {
        let caller: Caller = self.caller(request)?;
        let view = self.view(false).await?;
        permit_root::<T>(&view, &caller)?;
        Ok(view)
    }

    fn header_of(&self, view: &View) -> Option<pb::ResponseHeader> {
        Some(self.header_at(signed(view.revision()), view.term))
    }

    /// The hash of a password as requests carry it.
    pub(crate) async fn hashed(&self, password: String) -> Result<String, Status> {
        Ok(STANDARD.encode(self.passwords.hash(password).await.map_err(passwords::refusal)?))
    }
}

/// A user who may log in by a password at all. One who does not exist is told the same as one with another password.
fn user_with_password(view: &View, name: &str) -> Result<StoredUser, Refusal> {
    if !accounts::enabled(view) {
        return Err(Refusal::AuthNotEnabled);
    }
    let user = accounts::user(view, name).ok_or(Refusal::AuthFailed)?;
    if user.no_password { Err(Refusal::NoPasswordUser) } else { Ok(user) }
}

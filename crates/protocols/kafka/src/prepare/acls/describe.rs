//! Access control entries as `kafka-acls --list` shows them.

use std::collections::BTreeMap;

use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use kafka_protocol::messages::{DescribeAclsRequest, DescribeAclsResponse};
use kafka_protocol::protocol::StrBytes;

use super::super::decision::Decision;
use super::check_filter;
use crate::error::{ApiError, ErrorResponse, outcome};

impl Decision<'_, '_> {
    pub(in crate::prepare) fn describe_acls(
        &mut self,
        request: &DescribeAclsRequest,
    ) -> Result<DescribeAclsResponse, ApiError> {
        self.check_authorizer()?;
        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(request.resource_type_filter)
            .with_resource_name_filter(request.resource_name_filter.clone())
            .with_pattern_type_filter(request.pattern_type_filter)
            .with_principal_filter(request.principal_filter.clone())
            .with_host_filter(request.host_filter.clone())
            .with_operation(request.operation)
            .with_permission_type(request.permission_type);
        check_filter(&filter)?;

        let mut resources: BTreeMap<(i8, String, i8), Vec<AclDescription>> = BTreeMap::new();
        for entry in self.matching(&filter) {
            let described = AclDescription::default()
                .with_principal(StrBytes::from_string(entry.principal))
                .with_host(StrBytes::from_string(entry.host))
                .with_operation(entry.operation)
                .with_permission_type(entry.permission_type);
            resources
                .entry((entry.resource_type, entry.resource_name, entry.pattern_type))
                .or_default()
                .push(described);
        }

        let resources = resources.into_iter().map(|((resource_type, name, pattern_type), entries)| {
            DescribeAclsResource::default()
                .with_resource_type(resource_type)
                .with_resource_name(StrBytes::from_string(name))
                .with_pattern_type(pattern_type)
                .with_acls(entries)
        });
        Ok(DescribeAclsResponse::default().with_resources(resources.collect()))
    }
}

impl ErrorResponse<DescribeAclsRequest> for DescribeAclsResponse {
    fn refused(_: &DescribeAclsRequest, refusal: &ApiError) -> DescribeAclsResponse {
        let (code, message) = outcome::<()>(&Err(refusal.clone()));
        DescribeAclsResponse::default().with_error_code(code).with_error_message(message)
    }
}

"""What a principal may do: Kafka's StandardAuthorizer over the ACLs of the metadata image.

`rights` names what requests need, and `standard_authorizer` decides. Handlers and the controller's
commands ask through the `caller` of their request. Nothing here does I/O.
"""

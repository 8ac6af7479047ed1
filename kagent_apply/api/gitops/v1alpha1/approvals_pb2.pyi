import datetime

from google.protobuf import timestamp_pb2 as _timestamp_pb2
from kagent_apply.api.v1alpha1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Approval(_message.Message):
    __slots__ = ("namespace", "agent_instance_id", "agent_template", "revision", "creator", "end_user", "requested_at", "calls")
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    AGENT_INSTANCE_ID_FIELD_NUMBER: _ClassVar[int]
    AGENT_TEMPLATE_FIELD_NUMBER: _ClassVar[int]
    REVISION_FIELD_NUMBER: _ClassVar[int]
    CREATOR_FIELD_NUMBER: _ClassVar[int]
    END_USER_FIELD_NUMBER: _ClassVar[int]
    REQUESTED_AT_FIELD_NUMBER: _ClassVar[int]
    CALLS_FIELD_NUMBER: _ClassVar[int]
    namespace: str
    agent_instance_id: str
    agent_template: str
    revision: str
    creator: str
    end_user: str
    requested_at: _timestamp_pb2.Timestamp
    calls: _containers.RepeatedCompositeFieldContainer[ApprovalCall]
    def __init__(self, namespace: _Optional[str] = ..., agent_instance_id: _Optional[str] = ..., agent_template: _Optional[str] = ..., revision: _Optional[str] = ..., creator: _Optional[str] = ..., end_user: _Optional[str] = ..., requested_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., calls: _Optional[_Iterable[_Union[ApprovalCall, _Mapping]]] = ...) -> None: ...

class ApprovalCall(_message.Message):
    __slots__ = ("id", "server", "tool", "sub_agent", "args_json", "not_sent_reason")
    ID_FIELD_NUMBER: _ClassVar[int]
    SERVER_FIELD_NUMBER: _ClassVar[int]
    TOOL_FIELD_NUMBER: _ClassVar[int]
    SUB_AGENT_FIELD_NUMBER: _ClassVar[int]
    ARGS_JSON_FIELD_NUMBER: _ClassVar[int]
    NOT_SENT_REASON_FIELD_NUMBER: _ClassVar[int]
    id: str
    server: str
    tool: str
    sub_agent: str
    args_json: str
    not_sent_reason: str
    def __init__(self, id: _Optional[str] = ..., server: _Optional[str] = ..., tool: _Optional[str] = ..., sub_agent: _Optional[str] = ..., args_json: _Optional[str] = ..., not_sent_reason: _Optional[str] = ...) -> None: ...

class ListApprovalsRequest(_message.Message):
    __slots__ = ("namespace", "page")
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    PAGE_FIELD_NUMBER: _ClassVar[int]
    namespace: str
    page: _common_pb2.PageRequest
    def __init__(self, namespace: _Optional[str] = ..., page: _Optional[_Union[_common_pb2.PageRequest, _Mapping]] = ...) -> None: ...

class ListApprovalsResponse(_message.Message):
    __slots__ = ("approvals", "page")
    APPROVALS_FIELD_NUMBER: _ClassVar[int]
    PAGE_FIELD_NUMBER: _ClassVar[int]
    approvals: _containers.RepeatedCompositeFieldContainer[Approval]
    page: _common_pb2.PageResponse
    def __init__(self, approvals: _Optional[_Iterable[_Union[Approval, _Mapping]]] = ..., page: _Optional[_Union[_common_pb2.PageResponse, _Mapping]] = ...) -> None: ...

class CallDecision(_message.Message):
    __slots__ = ("call_id", "approved", "reason")
    CALL_ID_FIELD_NUMBER: _ClassVar[int]
    APPROVED_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    call_id: str
    approved: bool
    reason: str
    def __init__(self, call_id: _Optional[str] = ..., approved: _Optional[bool] = ..., reason: _Optional[str] = ...) -> None: ...

class DecideApprovalRequest(_message.Message):
    __slots__ = ("namespace", "agent_instance_id", "decisions", "request_id", "share_reason")
    NAMESPACE_FIELD_NUMBER: _ClassVar[int]
    AGENT_INSTANCE_ID_FIELD_NUMBER: _ClassVar[int]
    DECISIONS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    SHARE_REASON_FIELD_NUMBER: _ClassVar[int]
    namespace: str
    agent_instance_id: str
    decisions: _containers.RepeatedCompositeFieldContainer[CallDecision]
    request_id: str
    share_reason: bool
    def __init__(self, namespace: _Optional[str] = ..., agent_instance_id: _Optional[str] = ..., decisions: _Optional[_Iterable[_Union[CallDecision, _Mapping]]] = ..., request_id: _Optional[str] = ..., share_reason: _Optional[bool] = ...) -> None: ...

class DecideApprovalResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

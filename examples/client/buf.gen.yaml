version: v2
managed:
  enabled: true
  override:
  - file_option: go_package_prefix
    value: example.com/agent-client/gen/go
plugins:
- local: [go, tool, protoc-gen-go]
  out: gen/go
  opt: paths=source_relative
- local: [go, tool, protoc-gen-go-grpc]
  out: gen/go
  opt: paths=source_relative
- local: protoc-gen-es
  out: gen/ts
  opt: target=ts

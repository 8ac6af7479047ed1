#!/bin/sh
# Build the Go program in the directory $1 as the file $2.
# These programs run for seconds and compile for minutes. Without inlining, debug data and frequent garbage collection,
# compiling takes half as long.
cd "$1" && CGO_ENABLED=0 GOGC=400 exec go build -buildvcs=false -gcflags='all=-l -dwarf=false' -ldflags='-s -w' -o "$2" .

"""Test the allowlist that proves Helm templates to be independent of the cluster."""

import pytest
from kagent_review.inventory.helm_templates import is_cluster_independent

HELPERS = b'{{ define "name" }}{{ .Release.Name }}{{ end }}{{ define "dump" }}{{ toYaml . }}{{ end }}'


@pytest.mark.parametrize(
    "template",
    [
        "Use lookup now. {{/* .Capabilities */}}{{ .Values.Capabilities }}",
        '{{ include "name" . | quote }}{{ template "name" $ }}{{ include "dump" .Values }}',
        '{{ $top := . }}{{ range .Values.a }}{{ index . "b" }}{{ $top.Files.Get .file }}{{ end }}',
    ],
)
def test_accepts(template: str) -> None:
    assert is_cluster_independent([HELPERS, template.encode()])


@pytest.mark.parametrize(
    "template",
    [
        "{{ now }}",
        "{{ keys .Values }}",
        "{{ tpl .Values.a .Values }}",
        "{{ .Release.IsUpgrade }}",
        "{{ (.Release).Revision }}",
        "{{ .Subcharts.a.Capabilities }}",
        '{{ index . (print "Capa" "bilities") }}',
        '{{ set .Values "top" $ }}',
        "{{ with $ }}{{ .Capabilities }}{{ end }}",
        "{{ if true }}{{ .Capabilities }}{{ end }}",
        "{{ with .Values.a }}{{ else }}{{ .Capabilities }}{{ end }}",
        "{{ $a := . }}{{ $b := $a }}{{ range .Values.a }}{{ $b.Capabilities }}{{ end }}",
        "{{ $a := 1 }}{{ if true }}{{ $a = . }}{{ end }}{{ $a.Capabilities }}",
        '{{ include "dump" . }}',
        '{{ . | include "dump" }}',
        "{{ include .Values.name . }}",
        '{{ template "dump" . }}',
        '{{ template "dump" .Release }}',
        '{{ block "name" . }}{{ .Capabilities }}{{ end }}',
        '{{ define "chart/templates/a.yaml" }}{{ .Capabilities }}{{ end }}',
        pytest.param("{{ " + "(" * 3000 + "." + ")" * 3000 + " }}", id="deep nesting"),
    ],
)
def test_rejects(template: str) -> None:
    assert not is_cluster_independent([HELPERS, template.encode()])

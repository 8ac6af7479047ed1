// Command fluxbuild prints what Flux builds from a directory if its Kustomization has a `postBuild` variable.
// Only a long test needs it. This file is not called main.go, so that .ci/install does not compile it.
package main

import (
	"context"
	"log"
	"os"

	"github.com/fluxcd/pkg/kustomize"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

func run(directory string) error {
	built, err := kustomize.SecureBuild(directory, directory, false)
	if err != nil {
		return err
	}
	postBuild := map[string]any{"substitute": map[string]any{"HOME": "substituted"}}
	owner := unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{"postBuild": postBuild}}}
	for _, object := range built.Resources() {
		if _, err := kustomize.SubstituteVariables(context.Background(), nil, owner, object); err != nil {
			return err
		}
	}
	text, err := built.AsYaml()
	if err != nil {
		return err
	}
	_, err = os.Stdout.Write(text)
	return err
}

func main() {
	if err := run(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

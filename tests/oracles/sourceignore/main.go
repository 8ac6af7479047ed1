// Command sourceignore says which files Flux leaves out of a repository. It reads one JSON request per line,
// {"directory", "ignore", "paths"}, and writes the list of the ignored paths for each.
package main

import (
	"encoding/json"
	"log"
	"os"
	"strings"

	"github.com/fluxcd/pkg/sourceignore"
)

func main() {
	requests, replies := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for requests.More() {
		var request struct {
			Directory string
			Ignore    string
			Paths     []string
		}
		if err := requests.Decode(&request); err != nil {
			log.Fatal(err)
		}
		patterns, err := sourceignore.LoadIgnorePatterns(request.Directory, nil)
		if err != nil {
			log.Fatal(err)
		}
		// As in source-controller, `spec.ignore` comes last, and any pattern replaces the defaults.
		patterns = append(patterns, sourceignore.ReadPatterns(strings.NewReader(request.Ignore), nil)...)
		matcher := sourceignore.NewMatcher(patterns)
		if len(patterns) == 0 {
			matcher = sourceignore.NewDefaultMatcher(nil, nil)
		}
		ignored := []string{}
		for _, path := range request.Paths {
			if matcher.Match(strings.Split(path, "/"), false) {
				ignored = append(ignored, path)
			}
		}
		if err := replies.Encode(ignored); err != nil {
			log.Fatal(err)
		}
	}
}

// Command kubeyaml converts YAML to JSON with sigs.k8s.io/yaml. Each request on stdin has a base64 `yaml`
// field. If `config` is set, the text is unmarshalled into a map instead, as a controller would do.
package main

import (
	"bufio"
	"encoding/json"
	"os"

	"sigs.k8s.io/yaml"
)

type question struct {
	YAML    []byte `json:"yaml"`
	Lenient bool   `json:"lenient"`
	Config  bool   `json:"config"`
}

type answer struct {
	JSON  json.RawMessage `json:"json,omitempty"`
	Error string          `json:"error,omitempty"`
}

func main() {
	questions := json.NewDecoder(bufio.NewReader(os.Stdin))
	out := bufio.NewWriter(os.Stdout)
	defer out.Flush()
	answers := json.NewEncoder(out)
	for questions.More() {
		var q question
		if err := questions.Decode(&q); err != nil {
			panic(err)
		}
		reply := read
		if q.Config {
			reply = readConfig
		}
		if err := answers.Encode(reply(q)); err != nil {
			panic(err)
		}
	}
}

func read(q question) answer {
	convert := yaml.YAMLToJSONStrict
	if q.Lenient {
		convert = yaml.YAMLToJSON
	}
	text, err := convert(q.YAML)
	if err != nil {
		return answer{Error: err.Error()}
	}
	return answer{JSON: text}
}

// readConfig unmarshals a config into a map, and returns its values.
func readConfig(q question) answer {
	var values map[string]any
	if err := yaml.Unmarshal(q.YAML, &values); err != nil {
		return answer{Error: err.Error()}
	}
	text, err := json.Marshal(values)
	if err != nil {
		return answer{Error: err.Error()}
	}
	return answer{JSON: text}
}

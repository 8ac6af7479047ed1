// Command reports converts GitHub Flavored Markdown on stdin to HTML.
package main

import (
	"io"
	"log"
	"os"

	_ "github.com/owenrumney/go-sarif/v3/pkg/report/v210/sarif" // its source has OASIS's schema, which a test reads
	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/renderer/html"
)

func main() {
	text, err := io.ReadAll(os.Stdin)
	if err != nil {
		log.Fatal(err)
	}
	// Keep raw HTML, as GitHub does before it filters tags.
	writer := goldmark.New(goldmark.WithExtensions(extension.GFM), goldmark.WithRendererOptions(html.WithUnsafe()))
	if err := writer.Convert(text, os.Stdout); err != nil {
		log.Fatal(err)
	}
}

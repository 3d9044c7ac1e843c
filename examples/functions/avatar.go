// Serves a PNG whose pattern depends on a name, as a CGI program.
package main

import (
	"crypto/sha256"
	"image"
	"image/color"
	"image/png"
	"log"
	"net/http"
	"net/http/cgi"
	"os"
)

const cells, cellSize = 8, 8

func avatar(response http.ResponseWriter, request *http.Request) {
	name := request.PathValue("name")
	log.Println("drawing", name)

	hash := sha256.Sum256([]byte(os.Getenv("SALT") + name))
	palette := color.Palette{color.White, color.RGBA{hash[8], hash[9], hash[10], 255}}
	picture := image.NewPaletted(image.Rect(0, 0, cells*cellSize, cells*cellSize), palette)
	for index := range picture.Pix {
		column, row := index%picture.Stride/cellSize, index/picture.Stride/cellSize
		picture.Pix[index] = hash[row] >> min(column, cells-1-column) & 1
	}

	response.Header().Set("Content-Type", "image/png")
	if err := png.Encode(response, picture); err != nil {
		log.Fatal(err)
	}
}

func main() {
	routes := http.NewServeMux()
	routes.HandleFunc("GET /{name}", avatar)
	if err := cgi.Serve(http.StripPrefix(os.Getenv("SCRIPT_NAME"), routes)); err != nil {
		log.Fatal(err)
	}
}

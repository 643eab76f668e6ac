package codec

import (
	"strings"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
)

// rejectContainerType fails for the media type of a multipart form or a compressed file. Either may have a batch
// inside, which would be stored as one record, and again with each retry.
func rejectContainerType(t place.Type) error {
	var detail string
	switch {
	case isMultipartForm(t):
		detail = "the body is a multipart form; send the batch itself as the body " +
			"(with curl, use --data-binary @FILE instead of -F)"
	case isCompressedFile(t.Media):
		detail = "the body is a compressed file; send the batch uncompressed, " +
			"or with the header Content-Encoding: gzip or zstd"
	default:
		return nil
	}

	return problem.New(problem.CodeUnsupportedMediaType,
		detail+", and give it the Content-Type of its format, such as "+MediaJSON+storeAsOneRecord)
}

// isMultipartForm also recognises a form whose type was set by hand, because curl -F adds its boundary to any type.
func isMultipartForm(t place.Type) bool {
	return t.Media == "multipart/form-data" || t.Boundary != "" && !strings.HasPrefix(t.Media, "multipart/")
}

func isCompressedFile(media string) bool {
	subtype, _ := strings.CutPrefix(media, "application/")
	switch strings.TrimPrefix(subtype, "x-") {
	case "gzip", "gzip-compressed", "zstd", "zip", "zip-compressed", "zlib", "bzip", "bzip2", "xz", "lzma", "lz4",
		"brotli", "snappy-framed", "compress", "compressed", "compressed-tar", "7z-compressed", "rar-compressed", "vnd.rar":
		return true
	}
	return strings.HasSuffix(subtype, "+gzip") || strings.HasSuffix(subtype, "+zstd")
}

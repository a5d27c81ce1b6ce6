module verifier

go 1.26.0

require (
	github.com/klauspost/compress v1.21.0
	golang.org/x/mod v0.44.0
)

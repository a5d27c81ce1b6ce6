module verifier

go 1.27.0

require (
	github.com/klauspost/compress v1.21.1
	golang.org/x/mod v0.44.0
)

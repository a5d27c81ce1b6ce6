// Prints the files whose chains are valid. The arguments are the CA's file, and then those files.
package main

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Args[1])))
	for _, file := range os.Args[2:] {
		leaf, rest := pem.Decode(must(os.ReadFile(file)))
		options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
		options.Intermediates.AppendCertsFromPEM(rest)
		if _, err := must(x509.ParseCertificate(leaf.Bytes)).Verify(options); err == nil {
			fmt.Println(file)
		}
	}
}

// Completes a handshake with 127.0.0.1. The arguments are the CA's file, the name to verify, and the port.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
)

func main() {
	roots := x509.NewCertPool()
	text, err := os.ReadFile(os.Args[1])
	if err != nil || !roots.AppendCertsFromPEM(text) {
		os.Exit(2)
	}
	config := &tls.Config{RootCAs: roots, ServerName: os.Args[2]}
	if _, err := tls.Dial("tcp", "127.0.0.1:"+os.Args[3], config); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

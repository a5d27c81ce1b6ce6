// Encrypts each line of standard input, decrypts it again, and prints it.
package main

import (
	"bufio"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	_ "google.golang.org/grpc/health" // skips nodes that are not ready
	"google.golang.org/grpc/keepalive"

	kmsv1 "example/keystead/kms/v1"
)

// variable returns a variable without the line end that a value from a file often has.
func variable(name string) string { return strings.TrimSpace(os.Getenv(name)) }

// timedTokens gives each call a token that proves the access key for the next five minutes.
type timedTokens struct{}

func (timedTokens) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	now := time.Now().Unix()
	proof := hmac.New(sha256.New, []byte(variable("AWS_SECRET_ACCESS_KEY")))
	fmt.Fprintf(proof, "keystead timed token\n%s\n%d", variable("AWS_REGION"), now)
	token := fmt.Sprintf("kt.%s.%d.%x", variable("AWS_ACCESS_KEY_ID"), now, proof.Sum(nil))
	return map[string]string{"authorization": "Bearer " + token}, nil
}

func (timedTokens) RequireTransportSecurity() bool { return true }

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	tls := must(credentials.NewClientTLSFromFile(variable("AWS_CA_BUNDLE"), ""))
	config := must(os.ReadFile("service-config.json"))
	// Pings find a node that hangs, so that its calls move to another one.
	pings := keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}
	// By default, a node that returns may stay unused for two minutes.
	reconnects := grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: 20 * time.Second}
	reconnects.Backoff.MaxDelay = 2 * time.Second
	connection := must(grpc.NewClient(variable("KEYSTEAD_TARGET"),
		grpc.WithTransportCredentials(tls),
		grpc.WithPerRPCCredentials(timedTokens{}),
		grpc.WithDefaultServiceConfig(string(config)),
		grpc.WithConnectParams(reconnects),
		grpc.WithKeepaliveParams(pings)))
	defer connection.Close()

	kms := kmsv1.NewKeyManagementServiceClient(connection)
	purpose := map[string]string{"purpose": "example"}
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		encrypted := must(kms.Encrypt(context.Background(), &kmsv1.EncryptRequest{
			KeyId: new("alias/first"), Plaintext: lines.Bytes(), EncryptionContext: purpose}))
		decrypted := must(kms.Decrypt(context.Background(), &kmsv1.DecryptRequest{
			CiphertextBlob: encrypted.CiphertextBlob, EncryptionContext: purpose}))
		fmt.Println(string(decrypted.Plaintext))
	}
	if err := lines.Err(); err != nil {
		log.Fatal(err)
	}
}

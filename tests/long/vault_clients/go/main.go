// Keeps a short token alive with the LifetimeWatcher of Vault's client, and uses it meanwhile.
package main

import (
	"log"
	"time"

	"github.com/hashicorp/vault/api"
)

const lifetime = 5 * time.Second

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	client := must(api.NewClient(nil))
	must(client.Sys().Health())
	secret := must(client.Auth().Token().Create(&api.TokenCreateRequest{TTL: lifetime.String()}))
	client.SetToken(secret.Auth.ClientToken)
	watcher := must(client.NewLifetimeWatcher(&api.LifetimeWatcherInput{Secret: secret}))
	go watcher.Start()

	encrypt := func() (*api.Secret, error) {
		return client.Logical().Write("transit/encrypt/watched", map[string]any{"plaintext": "aGk="})
	}
	for end := time.Now().Add(3*lifetime + time.Second); time.Now().Before(end); {
		select {
		case err := <-watcher.DoneCh():
			log.Fatal("the watcher gave up: ", err)
		case <-watcher.RenewCh():
		case <-time.After(500 * time.Millisecond):
			must(encrypt())
		}
	}

	watcher.Stop()
	time.Sleep(lifetime + time.Second)
	if _, err := encrypt(); err == nil {
		log.Fatal("the token works without renewals")
	}
}

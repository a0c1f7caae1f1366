// Watches the key k with etcd's Go client, and prints "created" and then each value. See resume.py.
//
// usage: resume ENDPOINT USER SECRET
//
// Without a user, the secret is a token. Each line of the input replaces the secret.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func main() {
	config := clientv3.Config{Endpoints: os.Args[1:2], Username: os.Args[2], Password: os.Args[3]}
	if config.Username == "" {
		config.Token, config.Password = config.Password, ""
	}
	client, err := clientv3.New(config)
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Println("replaced") {
			if config.Username == "" {
				client.Token = lines.Text()
			} else {
				client.Password = lines.Text()
			}
		}
	}()
	for response := range client.Watch(context.Background(), "k", clientv3.WithCreatedNotify()) {
		if response.Err() != nil {
			log.Fatal(response.Err())
		}
		if response.Created {
			fmt.Println("created")
		}
		for _, event := range response.Events {
			fmt.Println(string(event.Kv.Value))
		}
	}
}

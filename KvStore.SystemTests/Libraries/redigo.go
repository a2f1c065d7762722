// Redigo: a counter, a script, a watching transaction and a subscription, on connections that outlive the leader.
package main

import (
	"fmt"
	"io"
	"log"
	"os"

	"github.com/gomodule/redigo/redis"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func expect[T comparable](expected, actual T) {
	if actual != expected {
		log.Panicf("expected %v, got %v", expected, actual)
	}
}

func main() {
	url := os.Getenv("KVSTORE_URL")
	client := must(redis.DialURL(url+"/2", redis.DialClientName("redigo")))
	subscriber := redis.PubSubConn{Conn: must(redis.DialURL(url))}
	must(0, subscriber.Subscribe("go:news"))
	expect(1, subscriber.Receive().(redis.Subscription).Count)
	increment := redis.NewScript(1, "return redis.call('incr', KEYS[1])")

	countFrom := func(start int) {
		expect(start+1, must(redis.Int(client.Do("INCR", "go:count"))))
		expect(start+2, must(redis.Int(increment.Do(client, "go:count"))))
		must(client.Do("WATCH", "go:count"))
		must(0, client.Send("MULTI"))
		must(0, client.Send("INCR", "go:count"))
		expect(start+3, must(redis.Ints(client.Do("EXEC")))[0])
		must(client.Do("PUBLISH", "go:news", start))
		expect(fmt.Sprint(start), string(subscriber.Receive().(redis.Message).Data))
	}

	countFrom(0)
	fmt.Println("ready")
	must(io.ReadAll(os.Stdin))
	countFrom(3)
}

// Does what programs written in Go do with etcd, through its own client, and prints what came of it as JSON.
//
//	go-client SCENE ENDPOINT[,ENDPOINT…]
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// No scene may take longer.
const limit = 60 * time.Second

// Values of a megabyte, so that a list of them is many times any window of flow control.
const (
	valueBytes = 1_000_000
	values     = 32
	prefix     = "large/"
)

type result map[string]any

var scenes = map[string]func(context.Context, *clientv3.Client) (result, error){
	"fill": fill, "list": list, "stream": stream, "watch": watch, "lease": lease, "snapshot": snapshot, "write": write,
}

func main() {
	if len(os.Args) != 3 || scenes[os.Args[1]] == nil {
		fail(fmt.Errorf("usage: go-client SCENE ENDPOINT[,ENDPOINT…]"))
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(os.Args[2], ","), DialTimeout: limit})
	if err != nil {
		fail(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	told, err := scenes[os.Args[1]](ctx, client)
	if err != nil {
		fail(err)
	}
	if err := json.NewEncoder(os.Stdout).Encode(told); err != nil {
		fail(err)
	}
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

func fill(ctx context.Context, client *clientv3.Client) (result, error) {
	value := strings.Repeat("v", valueBytes)
	for at := range values {
		if _, err := client.Put(ctx, fmt.Sprintf("%s%03d", prefix, at), value); err != nil {
			return nil, err
		}
	}
	return result{"keys": values}, nil
}

func list(ctx context.Context, client *clientv3.Client) (result, error) {
	some, err := client.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithLimit(4))
	if err != nil {
		return nil, err
	}
	all, err := client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	return result{"some": sizeOf(some), "all": sizeOf(all)}, nil
}

func stream(ctx context.Context, client *clientv3.Client) (result, error) {
	parts, err := client.GetStream(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	all, err := clientv3.GetStreamToGetResponse(parts)
	if err != nil {
		return nil, err
	}
	return result{"all": sizeOf(all), "count": all.Count}, nil
}

func sizeOf(response *clientv3.GetResponse) int {
	size := 0
	for _, kv := range response.Kvs {
		size += len(kv.Value)
	}
	return size
}

func watch(ctx context.Context, client *clientv3.Client) (result, error) {
	size, events := 0, 0
	for response := range client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(1)) {
		if err := response.Err(); err != nil {
			return nil, err
		}
		for _, event := range response.Events {
			events++
			size += len(event.Kv.Value)
		}
		if events == values {
			if _, err := client.Put(ctx, prefix+"last", ""); err != nil {
				return nil, err
			}
		}
		if events > values {
			return result{"events": events, "size": size}, nil
		}
	}
	return nil, fmt.Errorf("the watch ended after %d events: %w", events, ctx.Err())
}

func lease(ctx context.Context, client *clientv3.Client) (result, error) {
	granted, err := client.Grant(ctx, 2)
	if err != nil {
		return nil, err
	}
	renewals, err := client.KeepAlive(ctx, granted.ID)
	if err != nil {
		return nil, err
	}
	// The connection is busy meanwhile.
	for count := 0; count < 3; count++ {
		if _, err := client.Get(ctx, prefix, clientv3.WithPrefix()); err != nil {
			return nil, err
		}
		if renewal := <-renewals; renewal == nil || renewal.TTL != granted.TTL {
			return nil, fmt.Errorf("renewal %d: %v", count, renewal)
		}
	}
	_, err = client.Revoke(ctx, granted.ID)
	return result{"renewals": 3}, err
}

func snapshot(ctx context.Context, client *clientv3.Client) (result, error) {
	content, err := client.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	size, err := io.Copy(io.Discard, content)
	return result{"isWhole": size > values*valueBytes && size%512 == 32}, err
}

// Writes with many hands until standard input ends.
func write(ctx context.Context, client *clientv3.Client) (result, error) {
	var hands sync.WaitGroup
	var lock sync.Mutex
	puts, failures := 0, []string{}
	writing, stop := context.WithCancel(ctx)
	for hand := range 8 {
		hands.Go(func() {
			for at := 0; writing.Err() == nil; at++ {
				_, err := client.Put(ctx, fmt.Sprintf("write/%d", hand), fmt.Sprint(at))
				lock.Lock()
				puts++
				if err != nil {
					failures = append(failures, err.Error())
				}
				lock.Unlock()
			}
		})
	}
	fmt.Println(`"writing"`)
	_, _ = bufio.NewReader(os.Stdin).ReadString(0)
	stop()
	hands.Wait()
	return result{"puts": puts, "failures": failures}, nil
}

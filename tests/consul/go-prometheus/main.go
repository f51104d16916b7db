// Prints what Prometheus' own discovery finds with a Consul agent: a line of JSON for each group of targets that changes.
package main

import (
	"context"
	"encoding/json"
	"log"
	"log/slog"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/consul"
	"github.com/prometheus/prometheus/discovery/targetgroup"
)

type found struct {
	Service string           `json:"service"`
	Labels  model.LabelSet   `json:"labels"`
	Targets []model.LabelSet `json:"targets"`
}

func main() {
	config := consul.DefaultSDConfig
	config.Server = os.Args[1]
	// Between two questions; by default half a minute.
	config.RefreshInterval = model.Duration(100 * time.Millisecond)
	registry := prometheus.NewRegistry()
	metrics := config.NewDiscovererMetrics(registry, discovery.NewRefreshMetrics(registry))
	if err := metrics.Register(); err != nil {
		log.Fatal(err)
	}
	discoverer, err := consul.NewDiscovery(&config, slog.Default(), metrics)
	if err != nil {
		log.Fatal(err)
	}
	groups := make(chan []*targetgroup.Group)
	go discoverer.Run(context.Background(), groups)
	output := json.NewEncoder(os.Stdout)
	for changed := range groups {
		for _, group := range changed {
			if err := output.Encode(found{group.Source, group.Labels, group.Targets}); err != nil {
				log.Fatal(err)
			}
		}
	}
}

// A chat server that keeps its rooms in memory, and hands them to its peers before its pod goes.
package main

import (
	"context"
	"log"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

const (
	port = "8080"
	// Only the sidecar may say where rooms go, so its events arrive on loopback.
	eventsAddress  = "127.0.0.1:8081"
	requestTimeout = 5 * time.Second
	movePeriod     = 500 * time.Millisecond
)

type server struct {
	service   string        // The Service's host, which takes rooms if no peer does. Optional.
	moveDelay time.Duration // Stands in for the time that a large room takes to copy. Optional.

	mu        sync.Mutex // Guards the fields below, and those of each room.
	rooms     map[string]*room
	movedTo   map[string]string // The URLs of rooms that left recently.
	peers     []string
	hasEvents bool
	isTarget  bool
	isExiting bool
}

func main() {
	s := &server{
		service:  os.Getenv("SERVICE_HOST"),
		rooms:    map[string]*room{},
		movedTo:  map[string]string{},
		isTarget: true, // Without a sidecar, no event ever says so.
	}
	if text := os.Getenv("MOVE_DELAY"); text != "" {
		var err error
		if s.moveDelay, err = time.ParseDuration(text); err != nil {
			log.Fatalf("MOVE_DELAY: %v", err)
		}
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)

	routes := http.NewServeMux()
	routes.HandleFunc("POST /rooms", s.open)
	routes.HandleFunc("GET /rooms/{id}", s.listen)
	routes.HandleFunc("POST /rooms/{id}", s.say)
	routes.HandleFunc("DELETE /rooms/{id}", s.end)
	routes.HandleFunc("PUT /rooms/{id}", s.take)
	routes.HandleFunc("GET /metrics", s.metrics)
	public := serve(":"+port, routes)
	serve(eventsAddress, http.HandlerFunc(s.onEvent))

	for !s.mayExit() {
		select {
		case <-signals:
			s.mu.Lock()
			s.isExiting = true
			s.mu.Unlock()
		case <-time.After(movePeriod):
		}
		s.moveRooms()
	}

	// Let the last listeners read where their rooms went.
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	public.Shutdown(ctx)
}

func serve(address string, handler http.Handler) *http.Server {
	listener := &http.Server{Addr: address, Handler: handler, ReadHeaderTimeout: requestTimeout}
	go func() {
		if err := listener.ListenAndServe(); err != http.ErrServerClosed {
			log.Fatal(err)
		}
	}()
	return listener
}

func (s *server) mayExit() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isExiting && len(s.rooms) == 0
}

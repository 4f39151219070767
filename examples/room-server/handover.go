// What the sidecar needs: a gauge, a handler for two events, and a loop that moves the rooms.

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"time"
)

const (
	bodyBytesMax = 64 << 20
	redirectTime = time.Minute
)

// A Service chooses a pod for each connection, so a retry needs a new one.
var client = http.Client{Timeout: requestTimeout, Transport: &http.Transport{DisableKeepAlives: true}}

type event struct {
	Kind     string `json:"kind"`
	IsTarget bool   `json:"isTarget"`
	Members  []struct {
		Address    string `json:"address"`
		IsTarget   bool   `json:"isTarget"`
		IsReady    bool   `json:"isReady"`
		IsAlive    bool   `json:"isAlive"`
		IsStopping bool   `json:"isStopping"`
	} `json:"members"`
}

// metrics gives the load, and keeps the pod while it is above 0. A moving room still counts.
func (s *server) metrics(w http.ResponseWriter, _ *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprintf(w, "# TYPE rooms gauge\nrooms %d\n", len(s.rooms))
}

// onEvent only takes notes, because the next event waits for its answer. It accepts every kind.
func (s *server) onEvent(w http.ResponseWriter, request *http.Request) {
	var e event
	if !decode(w, request, &e) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.hasEvents {
		// There is a sidecar, and its member is not Target until it says so.
		s.hasEvents, s.isTarget = true, false
	}
	switch e.Kind {
	case "target_changed":
		log.Printf("Target: %t", e.IsTarget)
		s.isTarget = e.IsTarget
	case "members":
		s.peers = nil
		for _, m := range e.Members {
			if m.IsTarget && m.IsReady && m.IsAlive && !m.IsStopping {
				s.peers = append(s.peers, m.Address)
			}
		}
	}
}

// takesRooms needs the lock.
func (s *server) takesRooms() bool {
	return s.isTarget && !s.isExiting
}

// moveRooms offers each room once. Those that nobody takes stay in use until the next call.
func (s *server) moveRooms() {
	var ids []string
	s.mu.Lock()
	if !s.takesRooms() {
		for id := range s.rooms {
			ids = append(ids, id)
		}
	}
	s.mu.Unlock()
	for _, id := range ids {
		s.move(id)
	}
}

func (s *server) move(id string) {
	// 1. Freeze the room, unless it has ended or the scale-down was called off.
	s.mu.Lock()
	r := s.rooms[id]
	if r == nil || s.takesRooms() {
		s.mu.Unlock()
		return
	}
	r.isMoving = true
	messages, hosts := r.messages, slices.Clone(s.peers)
	s.mu.Unlock()

	// 2. Spread the rooms over the peers. Only the Service finds pods that have no sidecar.
	rand.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	if s.service != "" {
		hosts = append(hosts, s.service)
	}
	time.Sleep(s.moveDelay)
	url := offer(id, messages, hosts)

	// 3. Forget the room only once another pod has it.
	s.mu.Lock()
	defer s.mu.Unlock()
	r.isMoving = false
	if url == "" {
		return
	}
	log.Printf("moved %s", url)
	s.remove(id, "moved "+url)
	s.movedTo[id] = url
	time.AfterFunc(redirectTime, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.movedTo[id] == url {
			delete(s.movedTo, id)
		}
	})
}

// offer returns the room's URL on the first host that takes it, or "".
func offer(id string, messages []string, hosts []string) string {
	body, _ := json.Marshal(messages) // Strings always encode.
	for _, host := range hosts {
		url, err := put("http://"+net.JoinHostPort(host, port)+"/rooms/"+id, body)
		if err == nil {
			return url
		}
		log.Printf("%s did not take room %s: %v", host, id, err)
	}
	return ""
}

func put(url string, body []byte) (location string, err error) {
	request, err := http.NewRequest(http.MethodPut, url, bytes.NewReader(body))
	if err != nil {
		return "", err
	}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusCreated {
		return "", fmt.Errorf("status %s", response.Status)
	}
	return response.Header.Get("Location"), nil
}

// take receives a peer's room.
func (s *server) take(w http.ResponseWriter, request *http.Request) {
	var messages []string
	if decode(w, request, &messages) {
		s.add(w, request, request.PathValue("id"), messages)
	}
}

func decode(w http.ResponseWriter, request *http.Request, value any) bool {
	err := json.NewDecoder(http.MaxBytesReader(w, request.Body, bodyBytesMax)).Decode(value)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	}
	return err == nil
}

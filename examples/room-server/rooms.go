// The chat itself, as its clients see it.

package main

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
)

const (
	messageBytesMax = 1 << 10
	messagesMax     = 10_000
)

type room struct {
	messages []string
	isMoving bool
	farewell string        // The last line for its listeners, once it has moved or ended.
	changed  chan struct{} // Closed and replaced at each change.
}

func (r *room) wakeListeners() {
	close(r.changed)
	r.changed = make(chan struct{})
}

func (s *server) open(w http.ResponseWriter, request *http.Request) {
	s.add(w, request, fmt.Sprintf("%016x", rand.Uint64()), nil)
}

// add answers with the room's ID, and with its URL on this pod in Location.
func (s *server) add(w http.ResponseWriter, request *http.Request, id string, messages []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// The sender's view may be old, so the receiver decides.
	if !s.takesRooms() || s.rooms[id] != nil && s.rooms[id].isMoving {
		http.Error(w, "this pod takes no rooms; try another", http.StatusServiceUnavailable)
		return
	}
	s.rooms[id] = &room{messages: messages, changed: make(chan struct{})}
	delete(s.movedTo, id)
	address := request.Context().Value(http.LocalAddrContextKey).(net.Addr)
	w.Header().Set("Location", fmt.Sprintf("http://%s/rooms/%s", address, id))
	w.WriteHeader(http.StatusCreated)
	fmt.Fprintln(w, id)
}

// find returns the request's room, or else answers the request. The caller holds the lock.
func (s *server) find(w http.ResponseWriter, request *http.Request) *room {
	id := request.PathValue("id")
	r := s.rooms[id]
	switch {
	case r == nil && s.movedTo[id] != "":
		http.Redirect(w, request, s.movedTo[id], http.StatusTemporaryRedirect)
	case r == nil:
		http.NotFound(w, request)
	case r.isMoving && request.Method != http.MethodGet:
		// The copy that is on its way would lack this change.
		http.Error(w, "the room is moving; try again", http.StatusServiceUnavailable)
	default:
		return r
	}
	return nil
}

// listen streams all messages of a room, and at last "moved URL" or "ended".
func (s *server) listen(w http.ResponseWriter, request *http.Request) {
	s.mu.Lock()
	r := s.find(w, request)
	s.mu.Unlock()
	if r == nil {
		return
	}
	sent := 0
	for {
		s.mu.Lock()
		messages, farewell, changed := r.messages[sent:], r.farewell, r.changed
		s.mu.Unlock()
		for _, message := range messages {
			fmt.Fprintf(w, "message %q\n", message)
		}
		sent += len(messages)
		if farewell != "" {
			fmt.Fprintln(w, farewell)
			return
		}
		http.NewResponseController(w).Flush()
		select {
		case <-changed:
		case <-request.Context().Done():
			return
		}
	}
}

func (s *server) say(w http.ResponseWriter, request *http.Request) {
	message, err := io.ReadAll(http.MaxBytesReader(w, request.Body, messageBytesMax))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.find(w, request)
	if r == nil {
		return
	}
	if len(r.messages) >= messagesMax {
		http.Error(w, "the room is full; open another", http.StatusConflict)
		return
	}
	r.messages = append(r.messages, string(message))
	r.wakeListeners()
}

func (s *server) end(w http.ResponseWriter, request *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.find(w, request) != nil {
		s.remove(request.PathValue("id"), "ended")
	}
}

// remove needs the lock.
func (s *server) remove(id, farewell string) {
	s.rooms[id].farewell = farewell
	s.rooms[id].wakeListeners()
	delete(s.rooms, id)
}

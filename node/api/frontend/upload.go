package frontend

import (
	"container/list"

	"google.golang.org/grpc/status"

	"github.com/detcd/detcd/internal/interleave/atomic"
	"github.com/detcd/detcd/internal/mark"
	"github.com/detcd/detcd/node/api/serve"
	"github.com/detcd/detcd/node/core"
)

// upload is a request that arrives in chunks. It reserves its memory at its length prefix. While it
// waits, its stream gets no window updates, but the connection's other calls continue.
type upload struct {
	conn    *Conn
	request *Request // nil once complete or ended
	element *list.Element
	// window covers the bytes that the client can send while memory is pending.
	memory, window serve.Reservation
	// lastUploaded is Conn.uploaded at the last progress check.
	received, lastUploaded int64
	evicted                atomic.Bool
}

// statusNoMemory has the only text after which etcd's client retries a write.
var statusNoMemory = status.Convert(core.ErrNotProposable)

var markUploadWaits = mark.Rare("an upload waits for memory")

// reserveUpload is called before each chunk of a message, with its received and total size. Until
// reserved is true, no memory is preallocated. A refusal ends the call.
func (c *Conn) reserveUpload(r *Request, received, size int) (reserved bool, _ *status.Status) {
	if !r.Method.SingleRequest || c.config.Budget == nil {
		return true, nil
	}
	u := r.upload
	if u == nil {
		u = &upload{conn: c, request: r}
		r.upload, u.element = u, c.uploads.PushBack(u)
		if !u.reserve(int64(size)) {
			c.config.Budget.Refuse(c.config.Client, int64(size))
			return false, statusNoMemory
		}
	}
	c.uploaded += int64(received) - u.received
	u.received = int64(received)
	u.lastUploaded = c.uploaded
	u.memory.Stall(u, c.config.Client, u.lastUploaded)
	return u.memory.Held(), nil
}

// reserve reports false if there is not even memory for the request to wait.
func (u *upload) reserve(size int64) bool {
	c := u.conn
	claim, window := c.config.Budget.RequestClaim(size), int64(c.InitialWindow())
	claim.Client = c.config.Client
	claim.Owner = u
	if size <= window || !c.config.Budget.IsLarge(size) {
		return c.config.Budget.Reserve(&u.memory, claim)
	}
	claim.Mode = serve.Wait
	claim.Upload = true
	if c.uploads.Len() > 1 { // single uploads share a queue, so connections gain no extra turns
		claim.Connection = c
	}
	held := c.config.Budget.Reserve(&u.memory, claim)
	markUploadWaits.HitIf(!held)
	c.Pause(u.request.Stream, !held)
	return held || c.config.Budget.Reserve(&u.window,
		serve.Claim{Share: serve.Writes, Bytes: window, Mode: serve.NoWait,
			Client: c.config.Client})
}

// Wake implements serve.Owner.
func (u *upload) Wake() { u.conn.transport.Schedule(u, true) }

// Evict implements serve.Owner.
func (u *upload) Evict() {
	u.evicted.Store(true)
	u.Wake()
}

// Run implements Task. It runs when the pending reservation is granted, or after Evict.
func (u *upload) Run() {
	c := u.conn
	c.transport.Lock()
	defer c.transport.Unlock()
	switch {
	case u.request == nil:
	case u.evicted.Swap(false) && c.uploaded-u.lastUploaded < int64(c.InitialWindow())/4:
		c.config.Budget.Refuse(c.config.Client, u.memory.Bytes())
		c.config.Budget.Evicted.Add(1)
		c.finish(u.request, statusNoMemory, nil)
	default:
		u.window.Release()
		u.lastUploaded = c.uploaded
		u.memory.Resume()
		u.memory.Stall(u, c.config.Client, u.lastUploaded)
		c.Pause(u.request.Stream, false)
	}
}

// complete transfers the reservation to the call.
func (u *upload) complete() (memory serve.Reservation) {
	if u.memory.Held() {
		u.memory.Resume()
		memory = u.memory.Take()
	}
	u.release()
	return memory
}

func (u *upload) release() {
	u.request.upload = nil
	u.request = nil
	u.conn.uploads.Remove(u.element)
	u.memory.Release()
	u.window.Release()
}

package rawhttp2

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/encoding"

	"github.com/detcd/detcd/node/api/frontend"
	"github.com/detcd/detcd/node/api/http2"
)

// execute runs one command of exchanges.txt, which documents them.
func (c *conversation) execute(name string, args []string) {
	switch name {
	case "dial":
		c.hangUp()
		c.dial(args)
		c.last = true
	case "greet":
		c.out = append(c.out, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"...)
		if len(args) == 0 {
			c.setWindow(c.usualWindow)
		}
	case "raw":
		c.out = append(c.out, c.decode(args[0], false)...)
	case "window":
		c.setWindow(must(strconv.Atoi(args[0])))
	case "mute":
		c.muted = true
	case "withhold", "refill":
		c.withholds = name == "withhold"
	case "bystander":
		c.execute("call", []string{"Health/Watch"})
		c.bystander = c.current
	case "open":
		c.open(args[0], args[1:])
	case "post":
		c.open(args[0], append([]string{"content-type=-"}, args[1:]...))
	case "call":
		c.open(args[0], args[1:])
		c.send(c.request(args[1:]), append([]string{"end"}, args...))
	case "send":
		c.send(c.decode(args[0], false), args)
	case "data":
		c.data(c.decode(args[0], false), slices.Contains(args, "end"))
	case "trailers":
		c.headers(nil, args)
	case "skip":
		c.nextID += 2
	case "lists":
		c.lists()
	case "watch":
		c.watch()
	case "events":
		c.checkEvents()
	case "pause":
		c.pause = c.rng.Duration(0, 300*time.Millisecond)
	case "wait":
		c.now = c.now.Add(must(time.ParseDuration(args[0])))
		c.receive(nil)
	case "auth":
		v := c.AcquireView()
		on, _ := v.Auth()
		v.Release()
		c.skipped = on != (args[0] == "on") || !c.run.Setup.Users
	case "member":
		c.conditions = args
	case "scarce":
		c.resize(must(strconv.ParseInt(args[0], 10, 64)))
	case "tick":
		c.api.Tick()
	case "serving":
		c.api.SetServing(args[0] == "on")
	case "stop":
		c.api.Stop()
		c.last = true
	case "shutdown":
		c.front.Shutdown(c.now)
	case "receiving":
		c.received = append(c.received, strconv.FormatBool(c.front.Receiving()))
	case "accepts":
		c.received = append(c.received, strconv.FormatBool(c.api.Accepts(clientAddress)))
	default:
		ids := map[string]uint32{"0": 0, "S": c.current.id, "P": c.current.id - 2, "N": c.nextID,
			"E": c.nextID + 1}
		c.frame(name, c.decode(args[0], false)[0], ids[args[1]], c.decode(args[2], false))
	}
}

// decode returns the bytes of an argument, which is hexadecimal unless it is a text.
func (c *conversation) decode(word string, isText bool) (b []byte) {
	for piece := range strings.SplitSeq(word, "+") {
		piece, count, _ := strings.Cut(piece, "*")
		times, _ := strconv.Atoi(count)
		var part []byte
		switch text, quoted := strings.CutPrefix(piece, "'"); {
		case isText || quoted:
			part = []byte(must(url.PathUnescape(text)))
		case piece == "S":
			part = binary.BigEndian.AppendUint32(nil, c.current.id)
		case piece != "-":
			part = must(hex.DecodeString(piece))
		}
		b = append(b, bytes.Repeat(part, max(times, 1))...)
	}
	return b
}

// open begins a gRPC request on a new stream.
func (c *conversation) open(path string, args []string) {
	for _, m := range frontend.Methods {
		if strings.HasSuffix(m.Path, "."+path) {
			path = m.Path
		}
	}
	c.current = &stream{id: c.nextID, path: path, plain: slices.Contains(args, "content-type=-")}
	c.nextID += 2
	c.streams = append(c.streams, c.current)
	fields := []hpack.HeaderField{{Name: ":method", Value: "POST"},
		{Name: ":scheme", Value: "http"}, {Name: ":path", Value: path},
		{Name: ":authority", Value: "simulated"}, {Name: "content-type", Value: "application/grpc"}}
	if strings.Contains(path, "pb.") {
		fields = append(fields, hpack.HeaderField{Name: "token", Value: c.token("$root")})
	}
	if slices.Contains(args, "gzip") {
		fields = append(fields, hpack.HeaderField{Name: "grpc-encoding", Value: "gzip"})
	}
	c.headers(fields, args)
}

// headers writes a header block on the current stream: fields, as args change them.
func (c *conversation) headers(fields []hpack.HeaderField, args []string) {
	for _, arg := range args {
		name, value, isField := strings.Cut(arg, "=")
		if !isField || name == "body" {
			continue
		}
		f := hpack.HeaderField{Name: strings.TrimPrefix(name, "+")}
		f.Value = string(c.decode(value, true))
		if strings.HasPrefix(value, "$") {
			f.Value = c.token(value)
		}
		i := slices.IndexFunc(fields, func(f hpack.HeaderField) bool { return f.Name == name })
		switch {
		case i >= 0:
			fields[i] = f
		case strings.HasPrefix(name, "+:"):
			fields = slices.Insert(fields, 0, f)
		default:
			fields = append(fields, f)
		}
	}
	var block []byte
	var flags byte
	if slices.Contains(args, "end") {
		flags = flagEnd
	}
	if slices.Contains(args, "self") {
		flags |= flagPriority
		block = c.decode("S+00", false)
	} else if c.rng.Permille(200) {
		flags |= flagPriority
		block = make([]byte, 5)
	}
	for _, f := range fields {
		if f.Value != "-" {
			block = http2.AppendField(block, f.Name, f.Value)
		}
	}
	kind := "HEADERS"
	for ; len(block) > maxFrame; block = block[maxFrame:] {
		c.frame(kind, flags, c.current.id, block[:maxFrame])
		kind = "CONTINUATION"
		flags = 0
	}
	c.frame(kind, flags|flagEndHeaders, c.current.id, block)
}

// request returns the message of a call. That of a Range begins with a valid request.
func (c *conversation) request(args []string) (b []byte) {
	if strings.HasSuffix(c.current.path, "/Range") {
		b = c.drawRange()
	}
	for _, arg := range args {
		if body, ok := strings.CutPrefix(arg, "body="); ok {
			b = append(b, c.decode(body, false)...)
		}
	}
	return b
}

// send writes a gRPC message on the current stream.
func (c *conversation) send(message []byte, args []string) {
	prefix := []byte{0}
	if slices.Contains(args, "gzip") {
		var compressed bytes.Buffer // writes to it cannot fail
		w := must(encoding.GetCompressor("gzip").Compress(&compressed))
		_, _ = w.Write(message)
		_ = w.Close()
		message = compressed.Bytes()
		prefix[0] = 1
	}
	if slices.Contains(args, "twice") { // the trailer then has half of the true size
		message = slices.Concat(message, message)
	}
	if slices.Contains(args, "cut") {
		message = message[:len(message)-1]
	}
	prefix = binary.BigEndian.AppendUint32(prefix, uint32(len(message)))
	c.data(append(prefix, message...), slices.Contains(args, "end"))
}

func (c *conversation) data(b []byte, end bool) {
	c.current.sent = append(c.current.sent, b...)
	for ; len(b) > maxFrame; b = b[maxFrame:] {
		c.frame("DATA", 0, c.current.id, b[:maxFrame])
	}
	var flags byte
	if end {
		flags = flagEnd
	}
	c.frame("DATA", flags, c.current.id, b)
}

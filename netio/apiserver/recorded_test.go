package apiserver

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/hex"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/detcd/detcd/internal/testutil/suite"
	"github.com/detcd/detcd/node/api/http2/frametest"
)

// To record anew, with grpcio, curl, nghttp and Node there, and @grpc/grpc-js in a folder of NODE_PATH:
//
//	go test ./netio/apiserver -run TestRecordedClients -record
var record = flag.Bool("record", false, "run the clients in testdata/clients, and write what they send to testdata/recorded")

// recordings are what other clients have sent. The scripts of testdata/clients made them.
var recordings = []struct {
	name, program, script string
	plain                 bool // HTTP: net/http's server is the one to compare with
}{
	{"grpcio", "python3", "grpcio.py", false},
	{"grpc-js", "node", "grpc-js.js", false},
	{"curl", "sh", "curl.sh", false},
	{"nghttp", "sh", "nghttp.sh", false},
	{"curl-http", "sh", "curl-http.sh", true},
	{"nghttp-http", "sh", "nghttp-http.sh", true},
}

// heard serves what the recorded clients ask for.
func heard(a *account) *script {
	return &script{
		ask: func(ctx context.Context, question string) (any, error) {
			md, _ := metadata.FromIncomingContext(ctx)
			delete(md, ":authority") // the proxy's
			a.works(1)
			defer a.works(-1)
			if question != "wait" { // a call that was given up at once may not have a handler
				a.hears("%s%s", question, show(md))
			}
			grpc.SetHeader(ctx, metadata.MD{"x-bin": md["x-bin"]})
			grpc.SetTrailer(ctx, metadata.MD{"x": md["x"]})
			switch question {
			case "fail":
				return nil, detailed
			case "wait":
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return &text{Value: question + "!"}, nil
		},
		talk: func(s grpc.ServerStream) error {
			if method, _ := grpc.MethodFromServerStream(s); method == "/test.Script/Talk" {
				return echo(a, s)
			}
			if err := s.RecvMsg(&text{}); err != nil {
				return err
			}
			for range 3 {
				if err := s.SendMsg(&text{Value: strings.Repeat("more", 20)}); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

func heardPlain(a *account) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a.hears("%s %s%s", r.Method, r.URL, show(metadata.MD(r.Header)))
		switch r.URL.Path {
		case "/echo":
			io.Copy(w, r.Body)
		case "/count":
			n, err := io.Copy(io.Discard, r.Body)
			fmt.Fprint(w, n, err)
		default:
			io.WriteString(w, strings.Repeat("hello", 20))
		}
	})
}

func TestRecordedClients_UnderstandTheSame(t *testing.T) {
	for _, r := range recordings {
		t.Run(r.name, func(t *testing.T) {
			file := "testdata/recorded/" + r.name + ".txt"
			if *record {
				listener, d := openTCP(t)
				serveRecorded(t, r.plain, 0, listener, &account{})
				runRecorded(t, d, file, r.program, "testdata/clients/"+r.script)
			}
			saved, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var told [2]string
			for i := range told {
				a := &account{}
				l, d := openTCP(t)
				serveRecorded(t, r.plain, i, l, a)
				for _, c := range readRecording(t, saved) {
					a.says("a connection")
					c.replay(t, d, a)
					a.rest()
				}
				told[i] = a.String()
			}
			if told[0] != told[1] {
				t.Errorf("the libraries' server\n%s\nours\n%s", told[0], told[1])
			}
			if testing.Verbose() {
				t.Log(told[0])
			}
		})
	}
}

// serveRecorded serves by a library (0) or by ours (1).
func serveRecorded(t *testing.T, plain bool, which int, l net.Listener, a *account) {
	t.Cleanup(func() { l.Close() })
	if plain && which == 0 {
		s := &http.Server{Handler: heardPlain(a), Protocols: unencrypted()}
		t.Cleanup(func() { s.Close() })
		go s.Serve(l)
		return
	}
	s := makers[which].make(t)
	if plain {
		s.(*ourServer).plain = heardPlain(a)
	}
	s.RegisterService(&scriptService, heard(a))
	go s.Serve(l)
}

// recorded is what a client has sent over one connection.
type recorded []recordedPart

// recordedPart was sent once so many answers had ended. Those do not count that the client has given up.
type recordedPart struct {
	after int
	data  []byte
}

// runRecorded runs a client against a proxy that writes down what comes.
func runRecorded(t *testing.T, server dialer, file, program, script string) {
	l, _ := openTCP(t)
	defer l.Close()
	var mu sync.Mutex
	var all []*recorded
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			conn := new(recorded)
			mu.Lock()
			all = append(all, conn)
			mu.Unlock()
			serving.Go(func() { conn.relay(t, client, server) })
		}
	})
	cmd := exec.CommandContext(t.Context(), program, script, l.Addr().String())
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	serving.Wait()
	var b bytes.Buffer
	for _, conn := range all {
		b.WriteString("connection\n")
		for _, p := range *conn {
			fmt.Fprintf(&b, "after %d\n", p.after)
			for line := range slices.Chunk(p.data, 48) {
				fmt.Fprintf(&b, "%x\n", line)
			}
		}
	}
	if err := os.WriteFile(file, b.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

func (r *recorded) relay(t *testing.T, client net.Conn, d dialer) {
	defer client.Close()
	server, err := d.dial(t.Context())
	if err != nil {
		t.Error(err)
		return
	}
	var mu sync.Mutex
	var ended []uint32 // in order
	go func() {
		defer client.Close()
		head := make([]byte, 9)
		for {
			if _, err := io.ReadFull(server, head); err != nil {
				return
			}
			frame := make([]byte, 9+int(binary.BigEndian.Uint32(head)>>8))
			copy(frame, head)
			if _, err := io.ReadFull(server, frame[9:]); err != nil {
				return
			}
			mu.Lock()
			id := binary.BigEndian.Uint32(head[5:])
			if ends(http2.FrameType(head[3]), http2.Flags(head[4])) && !slices.Contains(ended, id) {
				ended = append(ended, id)
			}
			mu.Unlock()
			client.Write(frame)
		}
	}()
	defer func() {
		server.Close()
		mu.Lock()
		defer mu.Unlock()
		_, gaveUp := r.requests(t)
		for i := range *r {
			for _, id := range ended[:(*r)[i].after] {
				if slices.Contains(gaveUp, id) {
					(*r)[i].after--
				}
			}
		}
	}()
	buf := make([]byte, 64<<10)
	for {
		n, err := client.Read(buf)
		mu.Lock()
		if last := len(*r) - 1; last >= 0 && (*r)[last].after == len(ended) {
			(*r)[last].data = append((*r)[last].data, buf[:n]...)
		} else if n > 0 {
			*r = append(*r, recordedPart{len(ended), bytes.Clone(buf[:n])})
		}
		mu.Unlock()
		if err != nil {
			return
		}
		server.Write(buf[:n])
	}
}

// ends says whether an answer ends with a frame of the server.
func ends(kind http2.FrameType, flags http2.Flags) bool {
	return (kind == http2.FrameHeaders || kind == http2.FrameData) && flags.Has(http2.FlagDataEndStream) || kind == http2.FrameRSTStream
}

func readRecording(t *testing.T, saved []byte) (all []recorded) {
	for line := range strings.Lines(string(saved)) {
		line = strings.TrimSpace(line)
		if line == "connection" {
			all = append(all, nil)
			continue
		}
		conn := &all[len(all)-1]
		if after, ok := strings.CutPrefix(line, "after "); ok {
			n, err := strconv.Atoi(after)
			if err != nil {
				t.Fatal(err)
			}
			*conn = append(*conn, recordedPart{after: n})
			continue
		}
		b, err := hex.DecodeString(line)
		if err != nil {
			t.Fatal(err)
		}
		part := &(*conn)[len(*conn)-1]
		part.data = append(part.data, b...)
	}
	return all
}

// told of one request.
type recordedAnswer struct {
	id   uint32
	said []string
	data []byte
	over bool
}

// replay sends a recording, and tells what the answers mean.
func (r recorded) replay(t *testing.T, d dialer, a *account) {
	conn, err := d.dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(suite.Timeout()))
	requests, gaveUp := r.requests(t)
	answers := map[uint32]*recordedAnswer{}
	for _, id := range requests {
		answers[id] = &recordedAnswer{id: id}
	}
	ended, sent := 0, 0
	decoder := hpack.NewDecoder(4096, nil)
	frames := http2.NewFramer(nil, conn)
	open := len(requests) - len(gaveUp)
	for {
		for sent < len(r) && r[sent].after <= ended {
			if _, err := conn.Write(r[sent].data); err != nil {
				t.Fatal(err)
			}
			sent++
		}
		if open == 0 && sent == len(r) {
			break
		}
		f, err := frames.ReadFrame()
		if err != nil {
			a.says("%v with %d answers missing", err, open)
			break
		}
		h := f.Header()
		var fields []hpack.HeaderField
		if f, ok := f.(*http2.HeadersFrame); ok {
			if fields, err = decoder.DecodeFull(f.HeaderBlockFragment()); err != nil {
				t.Fatal(err)
			}
		}
		answer := answers[h.StreamID]
		if answer == nil || answer.over {
			continue
		}
		switch f := f.(type) {
		case *http2.HeadersFrame:
			answer.read()
			slices.SortStableFunc(fields, func(a, b hpack.HeaderField) int { return cmp.Compare(a.Name, b.Name) })
			answer.said = append(answer.said, frametest.Text(fields))
		case *http2.DataFrame:
			answer.data = append(answer.data, f.Data()...)
		case *http2.RSTStreamFrame:
			answer.said = append(answer.said, f.ErrCode.String())
		}
		if ends(h.Type, h.Flags) {
			answer.read()
			answer.over = true
			if !slices.Contains(gaveUp, h.StreamID) {
				open--
				ended++
			}
		}
	}
	for _, id := range requests {
		if slices.Contains(gaveUp, id) {
			a.says("%d: given up by the client", id) // it may be answered until then
			continue
		}
		said := strings.Join(answers[id].said, "; ")
		if strings.Contains(said, "grpc-status=4") || strings.HasSuffix(said, "CANCEL") {
			said = "CANCEL" // whichever comes first, the handler's end or the deadline's
		}
		a.says("%d: %s", id, said)
	}
}

// read tells what has come of a body: the messages, if it is made of such.
func (r *recordedAnswer) read() {
	rest := r.data
	r.data = nil
	var messages []string
	for b := rest; len(b) > 0; {
		if len(b) < 5 || b[0] > 1 || int(binary.BigEndian.Uint32(b[1:])) > len(b)-5 {
			r.said = append(r.said, fmt.Sprintf("%q", rest))
			return
		}
		n := int(binary.BigEndian.Uint32(b[1:]))
		var m text
		if b[0] == 1 || proto.Unmarshal(b[5:5+n], &m) != nil {
			m.Value = fmt.Sprintf("%x", b[5:5+n])
		}
		messages = append(messages, fmt.Sprintf("message %d %q", b[0], m.Value))
		b = b[5+n:]
	}
	r.said = append(r.said, messages...)
}

// requests returns the streams that the client has opened, and those that it has reset.
func (r recorded) requests(t *testing.T) (all, gaveUp []uint32) {
	var b []byte
	for _, p := range r {
		b = append(b, p.data...)
	}
	b, ok := bytes.CutPrefix(b, []byte(http2.ClientPreface))
	if !ok {
		t.Fatal("no preface")
	}
	for len(b) >= 9 {
		id := binary.BigEndian.Uint32(b[5:])
		switch http2.FrameType(b[3]) {
		case http2.FrameHeaders:
			if !slices.Contains(all, id) {
				all = append(all, id)
			}
		case http2.FrameRSTStream:
			gaveUp = append(gaveUp, id)
		}
		b = b[9+int(binary.BigEndian.Uint32(b)>>8):]
	}
	return all, gaveUp
}

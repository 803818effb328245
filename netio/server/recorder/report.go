package recorder

import (
	"fmt"
	"net/url"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/netio/build"
	"github.com/detcd/detcd/netio/harmless"
	"github.com/detcd/detcd/node/inspectpb"
)

// A report is made to be shown to strangers. So it has only what is known to be harmless:
//
//   - of the configuration numbers, and yes or no. Of a text there is only whether it is set, and of a
//     URL its scheme;
//   - of the log what logging.Lines lets in;
//   - of the metrics the lines whose labels have values of the program's own making;
//   - of the event loop's turns only counts, sizes and times.

// Report implements call.Recorder.
func (r *Recorder) Report() *inspectpb.ReportResponse {
	hour, members := r.lately(time.Hour), r.members()
	for _, m := range members {
		m.Name = "" // they are told by their ids
	}
	now := r.of.Driver.Status()
	about := []*inspectpb.Setting{
		{Name: "version", Value: build.Version}, {Name: "commit", Value: build.Commit()}, {Name: "go", Value: runtime.Version()},
		{Name: "system", Value: runtime.GOOS + "/" + runtime.GOARCH}, {Name: "processors", Value: fmt.Sprint(runtime.GOMAXPROCS(0))},
		{Name: "format", Value: fmt.Sprint(int(now.Format))}, {Name: "role", Value: fmt.Sprint(now.Role)},
	}
	metrics, _ := r.of.Metrics.Registry.Gather() // what can't be read is missing
	return &inspectpb.ReportResponse{
		About: about, Settings: settings("", reflect.ValueOf(*r.of.Config)), Problems: r.condition(hour, members).problems(),
		Log: r.of.Lines.Last(), Metrics: harmless.Metrics(metrics), Turns: r.of.Turns.lines(time.Now()),
	}
}

// settings says what a part of the configuration holds.
func settings(name string, v reflect.Value) (all []*inspectpb.Setting) {
	say := func(format string, args ...any) []*inspectpb.Setting {
		return []*inspectpb.Setting{{Name: name, Value: fmt.Sprintf(format, args...)}}
	}
	switch v.Kind() {
	case reflect.Struct:
		if u, ok := v.Interface().(url.URL); ok {
			return say("%s", scheme(u.Scheme))
		}
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() {
				all = append(all, settings(strings.TrimPrefix(name+"."+f.Name, "."), v.Field(i))...)
			}
		}
		return all
	case reflect.Bool, reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64, reflect.Float32, reflect.Float64:
		return say("%v", v.Interface())
	case reflect.Slice:
		if urls, ok := v.Interface().([]url.URL); ok {
			var schemes []string
			for _, u := range urls {
				schemes = append(schemes, scheme(u.Scheme))
			}
			return say("%s", strings.Join(schemes, ","))
		}
		return say("%d given", v.Len())
	}
	if v.IsZero() {
		return nil
	}
	return say("given")
}

// scheme is a URL's, if it is one that the program knows.
func scheme(of string) string {
	if slices.Contains([]string{"http", "https", "unix", "unixs"}, of) {
		return of
	}
	return "other"
}

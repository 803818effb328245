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
	points, members := r.recentPoints(time.Hour), r.members()
	for _, m := range members {
		m.Name = "" // they are told by their ids
	}
	status := r.source.Driver.Status()
	about := []*inspectpb.Setting{
		{Name: "version", Value: build.Version}, {Name: "commit", Value: build.Commit()}, {Name: "go", Value: runtime.Version()},
		{Name: "system", Value: runtime.GOOS + "/" + runtime.GOARCH}, {Name: "processors", Value: fmt.Sprint(runtime.GOMAXPROCS(0))},
		{Name: "format", Value: fmt.Sprint(int(status.Format))}, {Name: "role", Value: fmt.Sprint(status.Role)},
	}
	metrics, _ := r.source.Metrics.Registry.Gather() // what can't be read is missing
	return &inspectpb.ReportResponse{
		About: about, Settings: redactedSettings("", reflect.ValueOf(*r.source.Config)), Problems: r.newDiagnosis(points, members).problems(),
		Log: r.source.Lines.Last(), Metrics: harmless.Metrics(metrics), Turns: r.source.Turns.lines(time.Now()),
	}
}

// redactedSettings says what a part of the configuration holds.
func redactedSettings(name string, v reflect.Value) (result []*inspectpb.Setting) {
	setting := func(format string, args ...any) []*inspectpb.Setting {
		return []*inspectpb.Setting{{Name: name, Value: fmt.Sprintf(format, args...)}}
	}
	switch v.Kind() {
	case reflect.Struct:
		if u, ok := v.Interface().(url.URL); ok {
			return setting("%s", redactScheme(u.Scheme))
		}
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() {
				result = append(result, redactedSettings(strings.TrimPrefix(name+"."+f.Name, "."), v.Field(i))...)
			}
		}
		return result
	case reflect.Bool, reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64, reflect.Float32, reflect.Float64:
		return setting("%v", v.Interface())
	case reflect.Slice:
		if urls, ok := v.Interface().([]url.URL); ok {
			var schemes []string
			for _, u := range urls {
				schemes = append(schemes, redactScheme(u.Scheme))
			}
			return setting("%s", strings.Join(schemes, ","))
		}
		return setting("%d given", v.Len())
	}
	if v.IsZero() {
		return nil
	}
	return setting("given")
}

// redactScheme is a URL's, if it is one that the program knows.
func redactScheme(scheme string) string {
	if slices.Contains([]string{"http", "https", "unix", "unixs"}, scheme) {
		return scheme
	}
	return "other"
}

package recorder

import (
	"fmt"
	"net/url"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/detcd/detcd/internal/build"
	"github.com/detcd/detcd/internal/redact"
	"github.com/detcd/detcd/node/inspectpb"
)

// A report is meant to be shared, so it contains only data that is known to be safe:
//
//   - numeric and boolean settings, whether a string is set, and a URL's scheme;
//   - the server log, as redacted by logging.Lines;
//   - metrics whose label values the program generates;
//   - counts, sizes and times of the event loop's turns.

// Report implements call.Recorder.
func (r *Recorder) Report() *inspectpb.ReportResponse {
	points, members := r.recentPoints(time.Hour), r.members()
	for _, m := range members {
		m.Name = "" // ids identify the members
	}
	status := r.source.Driver.Status()
	about := []*inspectpb.Setting{
		{Name: "version", Value: build.Version}, {Name: "commit", Value: build.Commit()}, {Name: "go", Value: runtime.Version()},
		{Name: "system", Value: runtime.GOOS + "/" + runtime.GOARCH}, {Name: "processors", Value: fmt.Sprint(runtime.GOMAXPROCS(0))},
		{Name: "format", Value: fmt.Sprint(int(status.Format))}, {Name: "role", Value: fmt.Sprint(status.Role)},
	}
	var flags []*inspectpb.Setting
	for _, flag := range r.source.Flags {
		name, value, _ := strings.Cut(flag, "=")
		flags = append(flags, &inspectpb.Setting{Name: name, Value: value})
	}
	metrics, _ := r.source.Metrics.Registry.Gather() // unreadable metrics are omitted
	return &inspectpb.ReportResponse{
		About: about, Settings: redactedSettings("", reflect.ValueOf(*r.source.Config)), Problems: r.newDiagnosis(points, members).problems(),
		Log: r.source.Lines.Last(), Metrics: redact.Metrics(metrics), Turns: r.source.Turns.lines(time.Now()),
		Flags: flags,
	}
}

// redactedSettings lists a part of the configuration, without its strings.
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

// redactScheme returns a known URL scheme unchanged, and "other" for the rest.
func redactScheme(scheme string) string {
	if slices.Contains([]string{"http", "https", "unix", "unixs"}, scheme) {
		return scheme
	}
	return "other"
}

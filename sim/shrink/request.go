package shrink

import (
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/plan"
)

// simplifyRequests removes the request fields that the failure does not need.
func (s *shrinker) simplifyRequests() {
	for i := 0; i < len(s.plan.Events) && len(s.plan.Events) <= smallPlanEvents; i++ {
		for n := 0; s.plan.Events[i].Request != nil && !s.shouldStop(); {
			original := s.plan.Events[i].Request
			reduced, skip := proto.Clone(original), n
			if !removeNth(reduced.ProtoReflect(), &skip) {
				break
			}
			withRequest := func(m proto.Message) *plan.Plan {
				return s.modified(func(p *plan.Plan) { p.Events[i].Request = client.As(original, m) })
			}
			if s.adoptFirstFailing(withRequest(reduced)) {
				continue
			}
			n++
			f := clearedInt64Field(original.ProtoReflect(), reduced.ProtoReflect())
			if f == nil {
				continue
			}
			decreased := func(delta int64) proto.Message {
				m := proto.Clone(s.plan.Events[i].Request)
				m.ProtoReflect().Set(f, protoreflect.ValueOfInt64(m.ProtoReflect().Get(f).Int()-delta))
				return m
			}
			s.adoptFirstFailing(withRequest(decreased(original.ProtoReflect().Get(f).Int() / 2)))
			// The number may count earlier events, as a revision does.
			for i > 0 && s.adoptFirstFailing(s.modified(func(p *plan.Plan) {
				p.Events[i].Request = client.As(original, decreased(1))
				p.Events = slices.Delete(p.Events, i-1, i)
			})) {
				i--
			}
		}
	}
}

// clearedInt64Field returns an int64 field that is set in m but not in reduced, or nil.
func clearedInt64Field(m, reduced protoreflect.Message) protoreflect.FieldDescriptor {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if f.Kind() == protoreflect.Int64Kind && !f.IsList() && m.Has(f) && !reduced.Has(f) {
			return f
		}
	}
	return nil
}

// isEssential reports whether removing f would change a request's meaning, or make even a correct
// cluster fail.
func isEssential(f protoreflect.FieldDescriptor) bool {
	message := f.ContainingMessage().Name()
	switch f.Name() {
	case "key", "name", "leader", "password":
		return true
	case "lease": // the member would grant a lease that is not in the plan
		return message == "LockRequest" || message == "CampaignRequest"
	case "version":
		return message == "DowngradeRequest"
	}
	return false
}

// removeNth removes the nth removable field or list element of m, depth first. It returns false if
// there are too few.
func removeNth(m protoreflect.Message, n *int) bool {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if !m.Has(f) || isEssential(f) {
			continue
		}
		if *n == 0 {
			m.Clear(f)
			return true
		}
		*n--
		switch {
		case f.IsMap() || f.Message() == nil:
		case !f.IsList():
			if removeNth(m.Mutable(f).Message(), n) {
				return true
			}
		default:
			list := m.Mutable(f).List()
			for j := range list.Len() {
				if *n == 0 {
					for ; j+1 < list.Len(); j++ {
						list.Set(j, list.Get(j+1))
					}
					list.Truncate(list.Len() - 1)
					return true
				}
				*n--
				if removeNth(list.Get(j).Message(), n) {
					return true
				}
			}
		}
	}
	return false
}

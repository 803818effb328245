package shrink

import (
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/detcd/detcd/sim/client"
	"github.com/detcd/detcd/sim/plan"
)

// simplifyRequests takes from requests what they need not say.
func (s *shrinker) simplifyRequests() {
	for i := 0; i < len(s.plan.Events) && len(s.plan.Events) <= fewEvents; i++ {
		for n := 0; s.plan.Events[i].Request != nil && !s.over(); {
			was := s.plan.Events[i].Request
			said, left := proto.Clone(was), n
			if !leaveOut(said.ProtoReflect(), &left) {
				break
			}
			change := func(m proto.Message) *plan.Plan {
				return s.change(func(p *plan.Plan) { p.Events[i].Request = client.As(was, m) })
			}
			if s.take(change(said)) {
				continue
			}
			n++
			f := numberIn(was.ProtoReflect(), said.ProtoReflect())
			if f == nil {
				continue
			}
			less := func(by int64) proto.Message {
				m := proto.Clone(s.plan.Events[i].Request)
				m.ProtoReflect().Set(f, protoreflect.ValueOfInt64(m.ProtoReflect().Get(f).Int()-by))
				return m
			}
			s.take(change(less(was.ProtoReflect().Get(f).Int() / 2)))
			// It may count what was before.
			for i > 0 && s.take(s.change(func(p *plan.Plan) {
				p.Events[i].Request = client.As(was, less(1))
				p.Events = slices.Delete(p.Events, i-1, i)
			})) {
				i--
			}
		}
	}
}

// numberIn returns the field with a number that a message has, and another one lacks; nil: there is
// none.
func numberIn(m, without protoreflect.Message) protoreflect.FieldDescriptor {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if f.Kind() == protoreflect.Int64Kind && !f.IsList() && m.Has(f) && !without.Has(f) {
			return f
		}
	}
	return nil
}

// isEssential says whether a request without a field would mean something else, or would have the
// run fail whatever the members do.
func isEssential(f protoreflect.FieldDescriptor) bool {
	of := f.ContainingMessage().Name()
	switch f.Name() {
	case "key", "name", "leader", "password":
		return true
	case "lease": // a member would grant one, and no line asks for that
		return of == "LockRequest" || of == "CampaignRequest"
	case "version":
		return of == "DowngradeRequest"
	}
	return false
}

// leaveOut takes the n-th thing that can be left out of a message from it. It returns false where
// there are fewer.
func leaveOut(m protoreflect.Message, n *int) bool {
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
			if leaveOut(m.Mutable(f).Message(), n) {
				return true
			}
		default:
			list := m.Mutable(f).List()
			for at := range list.Len() {
				if *n == 0 {
					for ; at+1 < list.Len(); at++ {
						list.Set(at, list.Get(at+1))
					}
					list.Truncate(list.Len() - 1)
					return true
				}
				*n--
				if leaveOut(list.Get(at).Message(), n) {
					return true
				}
			}
		}
	}
	return false
}

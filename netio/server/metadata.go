package server

import (
	"go.uber.org/zap"

	"github.com/detcd/detcd/statemachine"
	"github.com/detcd/detcd/statemachine/format"
)

// migrateMetadataFiles moves the metadata files into member/, once the format version rules out a
// rollback to a build that expects them elsewhere.
func (s *Server) migrateMetadataFiles() {
	allowed := func(v *statemachine.View) bool { return v.Format() >= format.MemberDir }
	if !s.dir.HasLegacyLayout() || !s.await(allowed) {
		return
	}
	s.metadataMu.Lock()
	defer s.metadataMu.Unlock()
	err := s.dir.FilesMissing()
	if err == nil {
		err = s.dir.MigrateMetadata()
	}
	if err != nil {
		s.log.Warn("failed to move metadata files into the member directory; will retry at the "+
			"next start", zap.Error(err))
		return
	}
	s.log.Info("moved metadata files into the member directory", zap.String("dir", s.dir.Notes()))
}

// migrateEtcdGuard moves the placeholder that keeps etcd from starting to member/snap/db, once the
// format version excludes builds that mistake this file for etcd's.
func (s *Server) migrateEtcdGuard() {
	allowed := func(v *statemachine.View) bool { return v.Format() >= format.Departures }
	if !s.dir.GuardIsOld() || !s.await(allowed) {
		return
	}
	err := s.dir.FilesMissing()
	if err == nil {
		err = s.dir.MoveGuard()
	}
	if err != nil {
		s.log.Warn("failed to create member/snap/db, which only k0s needs; etcd still cannot "+
			"start here; will retry at the next start", zap.Error(err))
	}
}

// raiseDirFormat implements node.Ports.RaiseDirFormat.
func (s *Server) raiseDirFormat() error {
	s.metadataMu.Lock()
	defer s.metadataMu.Unlock()
	if err := s.dir.FilesMissing(); err != nil { // another member's directory may be mounted there
		return err
	}
	return s.dir.RaiseFormat()
}

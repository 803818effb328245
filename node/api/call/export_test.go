package call

import pb "go.etcd.io/etcd/api/v3/etcdserverpb"

// OverQuota lets tests judge requests one by one.
func OverQuota(g *Admitter, r *pb.InternalRaftRequest, at Local) bool {
	v := at.AcquireView()
	defer v.Release()
	return g.overQuota(storageCost(r), v)
}

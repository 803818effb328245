package server

import "testing"

// A program that embeds a member restores, checks and recovers its data with this package alone.
func TestDeprecated_RestoreVerifyAndRecover(t *testing.T) {
	client := dial(t, start(t, loopback(t)))
	if _, err := client.Put(t.Context(), "k", "v"); err != nil {
		t.Fatal(err)
	}
	c := loopback(t)
	_, err := RestoreBackup(Restoration{
		Path: saved(t, client), DataDir: c.DataDir, Name: c.Name,
		InitialCluster:    c.Name + "=" + c.AdvertisePeerURLs[0].String(),
		AdvertisePeerURLs: c.AdvertisePeerURLs,
	})
	if err != nil {
		t.Fatal(err)
	}
	if v, err := Verify(c.DataDir, ""); err != nil || v.State.Revision != 2 {
		t.Fatalf("verified %+v, error %v", v, err)
	}
	if _, err := Recover(Recovery{DataDir: c.DataDir}); err != nil {
		t.Fatal(err)
	}
	got, err := dial(t, start(t, c)).Get(t.Context(), "k")
	if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != "v" {
		t.Errorf("got %v, error %v", got, err)
	}
}

//go:build !unix

package bucket

// sharedGroup returns false: on Windows, new files inherit the directory's ACL.
func sharedGroup(string) (gid int, shared bool) { return 0, false }

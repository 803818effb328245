package disk

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/windows"
)

func createFile(path string) (*os.File, error) { return open(path, windows.CREATE_NEW) }

func openFile(path string) (*os.File, error) { return open(path, windows.OPEN_EXISTING) }

// open is like os.OpenFile, but allows renaming and removing the open file, as other systems do.
// The WAL needs that: it creates a file under a temporary name, syncs and renames it, and keeps
// writing.
func open(path string, disposition uint32) (*os.File, error) {
	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return nil, err
	}
	h, err := windows.CreateFile(name, windows.GENERIC_READ|windows.GENERIC_WRITE,
		windows.FILE_SHARE_READ|windows.FILE_SHARE_WRITE|windows.FILE_SHARE_DELETE,
		nil, disposition, windows.FILE_ATTRIBUTE_NORMAL, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(h), path), nil
}

func isNoSpace(err error) bool {
	return errors.Is(err, windows.ERROR_DISK_FULL) || errors.Is(err, windows.ERROR_HANDLE_DISK_FULL)
}

// isFDExhausted reports whether the process is out of handles. (Go may also report that as EMFILE
// or ENFILE.)
func isFDExhausted(err error) bool {
	return errors.Is(err, windows.ERROR_TOO_MANY_OPEN_FILES) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// syncDir does nothing: NTFS journals directory entries, and a directory cannot be synced.
func syncDir(string) error { return nil }

// lockFile takes an exclusive lock, which any exit of the process releases. If another process
// holds it, lockFile returns errLockHeld at once.
func lockFile(f *os.File) error { return lockFileEx(f, windows.LOCKFILE_EXCLUSIVE_LOCK) }

// lockFileShared takes a shared lock, which conflicts only with lockFile's.
func lockFileShared(f *os.File) error { return lockFileEx(f, 0) }

func lockFileEx(f *os.File, flags uint32) error {
	err := windows.LockFileEx(windows.Handle(f.Fd()), flags|windows.LOCKFILE_FAIL_IMMEDIATELY,
		0, 1, 0, &windows.Overlapped{})
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return errLockHeld
	}
	return err
}

// isPermissive returns false: on Windows, ACLs control access, not the mode.
func isPermissive(os.FileMode) bool { return false }

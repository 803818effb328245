package world

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/detcd/detcd/node/port"
	"github.com/detcd/detcd/node/storage/datadir"
)

// Tree is a host's file system, and implements boot.Machine. Its changes are durable immediately,
// and a host may crash before each. WAL and snapshot files are on a Disk that belongs to their
// directory and moves with it.
type Tree struct {
	host  *Host
	nodes map[string]treeNode // by path; iteration order must not matter
}

// treeNode is a directory or a short text file.
type treeNode struct {
	dir bool
	// implied means that the directory exists only while its disk has files.
	implied bool
	text    string
	disk    *Disk
}

// Tree returns the host's file system.
func (h *Host) Tree() *Tree { return &h.tree }

// subtree returns path and all its descendants, sorted.
func (t *Tree) subtree(path string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.nodes)), func(p string) bool {
		return p != path && !strings.HasPrefix(p, path+string(filepath.Separator))
	})
}

func (t *Tree) isDir(path string) bool {
	node := t.nodes[path]
	return node.dir && (!node.implied || len(node.disk.names) > 0) || path == filepath.Dir(path)
}

// diskOf returns the disk that holds a file, or nil.
func (t *Tree) diskOf(path string) *Disk {
	if d := t.nodes[filepath.Dir(path)].disk; d != nil {
		if _, exists := findEntry(d.names, filepath.Base(path)); exists {
			return d
		}
	}
	return nil
}

// crashPoint counts an operation for RunWithCrash, and may crash. ArmCrash does not apply.
func (t *Tree) crashPoint() {
	if t.host.onCrash == nil && t.host.countDownToCrash(true) {
		panic(crashPanic{})
	}
}

func notExistError(op, path string) error { return fmt.Errorf("%s %s: %w", op, path, fs.ErrNotExist) }

// List implements datadir.Files, as do the following methods.
func (t *Tree) List(dir string) (all []datadir.Entry, err error) {
	if !t.isDir(dir) {
		return nil, notExistError("list", dir)
	}
	if d := t.nodes[dir].disk; d != nil {
		for _, e := range d.names {
			all = append(all, datadir.Entry{Name: e.name})
		}
	}
	for _, p := range t.subtree(dir) {
		if filepath.Dir(p) == dir && t.Exists(p) {
			all = append(all, datadir.Entry{Name: filepath.Base(p), Dir: t.nodes[p].dir})
		}
	}
	slices.SortFunc(all, func(a, b datadir.Entry) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

func (t *Tree) Exists(path string) bool {
	node, exists := t.nodes[path]
	return exists && !node.dir || t.isDir(path) || t.diskOf(path) != nil
}

func (t *Tree) Size(path string) (int64, error) {
	text, err := t.Read(path)
	return int64(len(text)), err
}

func (t *Tree) Read(path string) (string, error) {
	node, exists := t.nodes[path]
	if !exists || node.dir {
		return "", notExistError("read", path)
	}
	return node.text, nil
}

func (t *Tree) Write(path, text string) error {
	if !t.isDir(filepath.Dir(path)) {
		return notExistError("create", path)
	}
	t.crashPoint()
	t.nodes[path] = treeNode{text: text}
	return nil
}

func (t *Tree) MakeDir(dir string) error {
	if t.isDir(dir) {
		return nil
	}
	if t.Exists(dir) {
		return fmt.Errorf("make directory %s: not a directory", dir)
	}
	if err := t.MakeDir(filepath.Dir(dir)); err != nil {
		return err
	}
	t.crashPoint()
	t.nodes[dir] = treeNode{dir: true, disk: t.nodes[dir].disk}
	return nil
}

func (t *Tree) Move(from, to string) error {
	if !t.Exists(from) {
		return notExistError("move", from)
	}
	if err := t.MakeDir(filepath.Dir(to)); err != nil {
		return err
	}
	if d := t.diskOf(from); d != nil {
		return d.move(filepath.Base(from), t.disk(filepath.Dir(to)), filepath.Base(to))
	}
	if all, _ := t.List(to); len(all) > 0 {
		return fmt.Errorf("move %s to %s: directory not empty", from, to)
	}
	t.crashPoint()
	t.rename(from, to)
	return nil
}

func (t *Tree) rename(from, to string) {
	for _, p := range t.subtree(from) {
		t.nodes[to+strings.TrimPrefix(p, from)] = t.nodes[p]
		delete(t.nodes, p)
	}
}

func (t *Tree) Swap(a, b string) error {
	if !t.Exists(a) || !t.Exists(b) {
		return notExistError("swap", a+" and "+b)
	}
	t.crashPoint()
	const tmp = "nowhere"
	t.rename(a, tmp)
	t.rename(b, a)
	t.rename(tmp, b)
	return nil
}

func (t *Tree) Remove(path string) error {
	if !t.Exists(path) {
		return notExistError("remove", path)
	}
	if all, _ := t.List(path); len(all) > 0 {
		return fmt.Errorf("remove %s: directory not empty", path)
	}
	return t.RemoveAll(path)
}

func (t *Tree) RemoveAll(path string) error {
	if d := t.diskOf(path); d != nil {
		return errors.Join(d.Remove(filepath.Base(path)), d.SyncDir())
	}
	t.crashPoint()
	for _, p := range t.subtree(path) {
		if d := t.nodes[p].disk; d != nil {
			d.Clear()
		}
		delete(t.nodes, p)
	}
	return nil
}

// Disk implements boot.Machine.
func (t *Tree) Disk(dir string) port.Disk { return t.disk(dir) }

// Unreadable implements boot.Machine.
func (t *Tree) Unreadable(err error) bool { return errors.Is(err, ErrUnreadable) }

func (t *Tree) disk(dir string) *Disk {
	node, exists := t.nodes[dir]
	if node.disk == nil {
		name := fmt.Sprintf("%s (%d)", filepath.ToSlash(dir), len(t.host.disks))
		node = treeNode{dir: true, implied: !exists, disk: t.host.Disk(name)}
		t.nodes[dir] = node
	}
	return node.disk
}

// Mount moves a directory's files to the disk on, and that disk's files to the directory's former
// disk. No path changes. Faults and checks thus find a member's WAL on one disk, wherever the
// operator has put it. undo reverses the swap.
func (t *Tree) Mount(dir string, on *Disk) (undo func()) {
	other := t.disk(dir)
	swap := func() {
		a, b := &Image{on.names, on.durable, on.pending}, &Image{other.names, other.durable,
			other.pending}
		on.setImage(b)
		other.setImage(a)
		for path, node := range t.nodes { // in any order
			switch node.disk {
			case on:
				node.disk = other
			case other:
				node.disk = on
			}
			t.nodes[path] = node
		}
	}
	swap()
	return swap
}

// Copy recursively copies a directory from any tree into this one.
func (t *Tree) Copy(from *Tree, dir, to string) {
	_ = t.MakeDir(filepath.Dir(to)) // on failure, the copy is unreachable
	for _, p := range from.subtree(dir) {
		node, target := from.nodes[p], to+strings.TrimPrefix(p, dir)
		if node.disk != nil {
			image := node.disk.Image()
			node.disk = t.disk(target)
			node.disk.Restore(image)
		}
		t.nodes[target] = node
	}
}

// move durably moves a file to another directory of the same host.
func (d *Disk) move(from string, to *Disk, name string) error {
	d.host.tree.crashPoint()
	i, _ := findEntry(d.names, from)
	ino := d.names[i].ino
	d.names = removeEntry(d.names, from, ino)
	to.names = putEntry(to.names, name, ino)
	return errors.Join(d.SyncDir(), to.SyncDir())
}

package main

import (
	"fmt"

	"github.com/google/go-containerregistry/pkg/name"
)

// flavor is all in which the two images differ.
type flavor struct {
	fileSuffix string // what its files are called, after the version
	repository string
	tags       []string // the archives have the first
	uid        int      // and group
}

// detcdFlavor is detcd's image.
func (r release) detcdFlavor() flavor {
	return flavor{
		fileSuffix: "image", repository: "ghcr.io/detcd/detcd", tags: []string{r.version}, uid: defaultUID,
	}
}

// etcdFlavor is for programs that start etcd's image and let you choose only its registry and tag.
// kubeadm and kind add the name "etcd" themselves. kwok and etcd-operator read the tag as a version
// of etcd. All of them give the container files or directories that only root may use.
func (r release) etcdFlavor() flavor {
	return flavor{fileSuffix: "etcd-image", repository: "ghcr.io/detcd/etcd", uid: 0, tags: []string{
		"v" + r.etcdVersion,                         // as etcd tags its images; it moves with each release of detcd
		"v" + r.etcdVersion + "-detcd." + r.version, // this one stays, and is a version, too
	}}
}

// references are the image's names in a repository. If that comes with a tag, all are that one.
func (f flavor) references(repository string) (refs []name.Tag, _ error) {
	for _, tag := range f.tags {
		ref, err := name.NewTag(repository, name.WithDefaultTag(tag))
		if err != nil {
			return nil, fmt.Errorf("%w: want REGISTRY/NAME or REGISTRY/NAME:TAG", err)
		}
		refs = append(refs, ref.Context().Tag(ref.TagStr())) // so that it prints with its tag
	}
	return refs, nil
}

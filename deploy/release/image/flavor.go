package main

import (
	"fmt"

	"github.com/google/go-containerregistry/pkg/name"
)

// flavor holds the differences between the two images.
type flavor struct {
	fileSuffix string // follows the version in file names
	repository string
	tags       []string // archives use the first
	uid        int      // also the gid
}

func (r release) detcdFlavor() flavor {
	return flavor{
		fileSuffix: "image", repository: "ghcr.io/detcd/detcd", tags: []string{r.version}, uid: defaultUID,
	}
}

// etcdFlavor is for tools that start etcd's image, and let users choose only its registry and tag.
// kubeadm and kind add the name "etcd" themselves. kwok and etcd-operator parse the tag as an etcd
// version. All of them mount files or directories that only root can access.
func (r release) etcdFlavor() flavor {
	return flavor{fileSuffix: "etcd-image", repository: "ghcr.io/detcd/etcd", uid: 0, tags: []string{
		"v" + r.etcdVersion,                         // etcd's tag; moves with each detcd release
		"v" + r.etcdVersion + "-detcd." + r.version, // immutable, and also a valid version
	}}
}

// references returns the image's names in a repository. A tag in repository replaces all tags.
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

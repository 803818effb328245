package main

import (
	"bytes"
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	cyclonedx "github.com/CycloneDX/cyclonedx-go"
)

// sbomPath is where scanners look for an image's SBOM.
const sbomPath = "usr/local/share/sbom/detcd.cdx.json"

// caBundleModule provides the image's CA bundle.
const caBundleModule = "golang.org/x/crypto/x509roots/fallback"

// sbom lists the modules in the build info of the binaries in dir, as CycloneDX JSON.
func (r release) sbom(arch, dir string) ([]byte, error) {
	libraries, dependencies := map[string]cyclonedx.Component{}, []cyclonedx.Dependency{}
	var applications []cyclonedx.Component
	for _, p := range programs {
		content, info, err := readBinary(filepath.Join(dir, p[0]))
		if err != nil {
			return nil, err
		}
		sum := sha256.Sum256(content)
		component := cyclonedx.Component{
			Type: cyclonedx.ComponentTypeApplication, Name: p[0], Version: r.version, PackageURL: packageURL(info.Path, "v"+r.version),
			Licenses: &cyclonedx.Licenses{{License: &cyclonedx.License{ID: "Apache-2.0"}}},
			Hashes:   &[]cyclonedx.Hash{{Algorithm: cyclonedx.HashAlgoSHA256, Value: hex.EncodeToString(sum[:])}},
		}
		component.BOMRef = component.PackageURL
		applications = append(applications, component)
		modules := []cyclonedx.Component{library("std", strings.TrimPrefix(info.GoVersion, "go"), "")}
		for _, m := range info.Deps {
			if m.Replace != nil {
				m = m.Replace
			}
			modules = append(modules, library(m.Path, m.Version, m.Sum))
		}
		var refs []string
		for _, m := range modules {
			libraries[m.BOMRef] = m
			refs = append(refs, m.BOMRef)
		}
		dependencies = append(dependencies, cyclonedx.Dependency{Ref: component.BOMRef, Dependencies: &refs})
	}
	if selfInfo, ok := debug.ReadBuildInfo(); ok {
		for _, m := range selfInfo.Deps {
			if m.Path == caBundleModule {
				libraries[m.Path] = library(m.Path, m.Version, m.Sum)
			}
		}
	}
	bom := cyclonedx.NewBOM()
	name := r.detcdFlavor().repository
	bom.Metadata = &cyclonedx.Metadata{
		Timestamp: r.created.Format(time.RFC3339),
		Component: &cyclonedx.Component{BOMRef: name, Type: cyclonedx.ComponentTypeContainer, Name: name, Version: r.version, Description: "linux/" + arch},
	}
	components := applications
	for _, ref := range slices.Sorted(maps.Keys(libraries)) {
		components = append(components, libraries[ref])
	}
	bom.Components, bom.Dependencies = &components, &dependencies
	var text bytes.Buffer
	err := cyclonedx.NewBOMEncoder(&text, cyclonedx.BOMFileFormatJSON).SetPretty(true).Encode(bom)
	return text.Bytes(), err
}

// readBinary returns a binary's content and build info.
func readBinary(path string) ([]byte, *buildinfo.BuildInfo, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, nil, err
	}
	info, err := buildinfo.Read(bytes.NewReader(content))
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	return content, info, nil
}

// library describes a module. sum is its hash in go.sum format.
func library(path, version, sum string) cyclonedx.Component {
	c := cyclonedx.Component{Type: cyclonedx.ComponentTypeLibrary, Name: path, Version: version, PackageURL: packageURL(path, version)}
	c.BOMRef = c.PackageURL
	if digest, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(sum, "h1:")); err == nil && len(digest) == sha256.Size {
		c.Hashes = &[]cyclonedx.Hash{{Algorithm: cyclonedx.HashAlgoSHA256, Value: hex.EncodeToString(digest)}}
	}
	return c
}

func packageURL(path, version string) string {
	return "pkg:golang/" + path + "@" + strings.ReplaceAll(version, "+", "%2B")
}

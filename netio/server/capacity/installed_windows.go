package capacity

import (
	"unsafe"

	"golang.org/x/sys/windows"
)

var physicalMemory = windows.NewLazySystemDLL("kernel32.dll").NewProc("GetPhysicallyInstalledSystemMemory")

// installedMemory returns the machine's memory in bytes, or 0 if unknown.
func installedMemory() int64 {
	var kibibytes uint64
	if ok, _, _ := physicalMemory.Call(uintptr(unsafe.Pointer(&kibibytes))); ok == 0 {
		return 0
	}
	return int64(kibibytes) << 10
}

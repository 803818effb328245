package wire

import "bytes"

// reportTag begins the health report of a heartbeat or its response. The report is protobuf field
// 100, and the first of the message.
var reportTag = []byte{0xa2, 0x06}

// MaxReportBytes keeps the field's length in one byte.
const MaxReportBytes = 127

// AddReport returns a KindRaft message with a health report. It returns payload if report is nil.
func AddReport(payload, report []byte) []byte {
	if report == nil {
		return payload
	}
	if len(report) > MaxReportBytes {
		panic("node: a health report is too long")
	}
	b := make([]byte, 0, len(payload)+len(reportTag)+1+len(report)+SealBytes)
	b = append(append(b, KindRaft), reportTag...)
	b = append(append(b, byte(len(report))), report...)
	return append(b, payload[1:]...)
}

// CutReport splits a KindRaft message, without its first byte, into the input of DecodeRaft and the
// health report, which is nil if there is none.
func CutReport(b []byte) (message, report []byte) {
	rest, found := bytes.CutPrefix(b, reportTag)
	if !found || len(rest) == 0 || rest[0] > MaxReportBytes || int(rest[0]) >= len(rest) {
		return b, nil
	}
	end := 1 + int(rest[0])
	return rest[end:], rest[1:end]
}

package journal

import "encoding/binary"

// SeemsCutOff reports whether the file with the newest frame has probably lost later frames, as in an interrupted copy.
// Call it directly after a successful [Journal.Replay].
//
// A file grows in whole steps, and before a frame is written. It is therefore suspect if it ends within the next frame,
// or has an odd length and ends with the newest one. The latter can also follow from a crash while the file grew.
func (j *Journal) SeemsCutOff() bool {
	f := j.files[j.activeFile]

	var next [headerSize]byte
	_, _ = f.ReadAt(next[:], j.writeOffset) // Replay has reported any error other than the file's end
	if j.writeOffset >= f.size.Load() {
		// A crash while a full file grows may add a few zeros to it.
		return j.writeOffset%growthStep != 0 || next != [headerSize]byte{}
	}

	isNextFrame := ID(next[:16]) == j.id && binary.BigEndian.Uint64(next[16:]) == j.lastGroup+1
	payloadLen := int64(binary.BigEndian.Uint32(next[24:]))
	return isNextFrame && j.writeOffset+roundUp(headerSize+payloadLen, pageSize) > f.size.Load()
}

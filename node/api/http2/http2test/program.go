package http2test

// Program is the source of a test's random draws: bytes from a fuzzer or a seed. Once they are used
// up, all draws are 0.
type Program struct{ remaining []byte }

// NewProgram returns a program of these bytes.
func NewProgram(b []byte) *Program { return &Program{b} }

// Seeded returns n bytes derived from seed by splitmix64, identical on all machines.
func Seeded(seed uint64, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		seed += 0x9e3779b97f4a7c15
		z := seed
		z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
		z = (z ^ z>>27) * 0x94d049bb133111eb
		b[i] = byte(z >> 56)
	}
	return b
}

// Ended reports whether the bytes are used up.
func (p *Program) Ended() bool { return len(p.remaining) == 0 }

// Byte draws a byte.
func (p *Program) Byte() byte {
	if len(p.remaining) == 0 {
		return 0
	}
	b := p.remaining[0]
	p.remaining = p.remaining[1:]
	return b
}

// Below draws a number from 0 to n-1; n is at most 256.
func (p *Program) Below(n int) int { return int(p.Byte()) * n >> 8 }

// Chance returns true with probability n/256.
func (p *Program) Chance(n int) bool { return int(p.Byte()) >= 256-n }

// Bytes draws at most n bytes.
func (p *Program) Bytes(n int) []byte {
	b := p.remaining[:min(n, len(p.remaining))]
	p.remaining = p.remaining[len(b):]
	return b
}

// OneOf draws one of some values.
func OneOf[T any](p *Program, values ...T) T { return values[p.Below(len(values))] }

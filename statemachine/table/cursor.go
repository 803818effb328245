package table

// Cursor encodes the rows of a table in order.
type Cursor interface {
	// Next appends the record of the next row to b: the table's kind, then the encoded row. It
	// returns false after the last row.
	Next(b []byte) ([]byte, bool)
}

// Cursor returns a cursor at the first row. The table must be frozen, and its Kind not zero.
func (t *Table[T]) Cursor() Cursor { return &cursor[T]{schema: t.schema, it: t.rows.iter()} }

type cursor[T any] struct {
	schema *Schema[T]
	it     rowIterator[T]
}

func (c *cursor[T]) Next(b []byte) ([]byte, bool) {
	if !c.it.Next() {
		return b, false
	}
	return c.schema.Append(c.it.Item(), append(b, c.schema.Kind)), true
}

package servicebus

// A heap is a priority queue, ordered by less, that supports removing any element. at returns the
// field in which an element stores its 1-based position; zero means it is not in the heap.
type heap[T any] struct {
	less  func(a, b T) bool
	at    func(T) *int
	items []T
}

func (h *heap[T]) len() int { return len(h.items) }

func (h *heap[T]) first() T { return h.items[0] }

func (h *heap[T]) has(m T) bool { return *h.at(m) > 0 }

func (h *heap[T]) push(m T) {
	h.items = append(h.items, m)
	*h.at(m) = len(h.items)
	h.up(len(h.items) - 1)
}

// remove removes m if it is present.
func (h *heap[T]) remove(m T) {
	i := *h.at(m) - 1
	if i < 0 {
		return
	}

	last := len(h.items) - 1
	h.swap(i, last)
	var zero T
	h.items[last] = zero
	h.items = h.items[:last]
	*h.at(m) = 0
	if i < last {
		h.down(i)
		h.up(i)
	}
}

func (h *heap[T]) swap(i, j int) {
	h.items[i], h.items[j] = h.items[j], h.items[i]
	*h.at(h.items[i]), *h.at(h.items[j]) = i+1, j+1
}

func (h *heap[T]) up(i int) {
	for i > 0 {
		parent := (i - 1) / 2
		if !h.less(h.items[i], h.items[parent]) {
			return
		}
		h.swap(i, parent)
		i = parent
	}
}

func (h *heap[T]) down(i int) {
	for {
		child := 2*i + 1
		if child >= len(h.items) {
			return
		}
		if r := child + 1; r < len(h.items) && h.less(h.items[r], h.items[child]) {
			child = r
		}
		if !h.less(h.items[child], h.items[i]) {
			return
		}
		h.swap(i, child)
		i = child
	}
}

package waitlist

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestList_AdoptedMessagesGetEveryFourthTurn(t *testing.T) {
	withList(t, func(t *testing.T, l *List) {
		for sequence := range int64(6) {
			l.Adopt(Message{Note: failure(l, 100+sequence, Poison)}, 0)
			l.Schedule(Message{Note: failure(l, 1+sequence, Poison)})
		}
		require.Equal(t, 6, l.Adopted())
		l.Wake()

		var order string
		for m, ok := l.Next(); ok; m, ok = l.Next() {
			order += map[bool]string{false: "o", true: "A"}[m.Sequence >= 100]
		}
		require.Equal(t, "oooAoooAAAAA", order)
	})
}

func TestList_PruneBetweenKeepsWhatThePeekCouldNotSee(t *testing.T) {
	withList(t, func(t *testing.T, l *List) {
		waiting := func() (sequences []int64) {
			for _, m := range l.Messages() {
				sequences = append(sequences, m.Sequence)
			}
			return sequences
		}

		for sequence := range int64(6) {
			l.Schedule(Message{Note: failure(l, 1+sequence, Poison)})
		}
		l.Wake(2)
		time.Sleep(time.Second)
		began := time.Now()
		l.Schedule(Message{Note: failure(l, 7, Poison)})

		l.PruneBetween(1, 4, began)
		require.Equal(t, []int64{1, 4, 5, 6, 7}, waiting())
		_, ok := l.Next()
		require.False(t, ok)

		l.PruneBetween(4, math.MaxInt64, began)
		require.Equal(t, []int64{1, 4, 7}, waiting())
	})
}

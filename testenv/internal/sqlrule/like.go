package sqlrule

// Sentinel runes for the wildcards % and _.
const (
	anyText rune = -1 - iota
	anyOne
)

// wildcards compiles a LIKE pattern. A character that follows the optional escape character is
// literal.
func wildcards(pattern, escape string) []rune {
	special := map[rune]rune{'%': anyText, '_': anyOne}
	var out []rune
	escaped := false
	for _, r := range pattern {
		w, isWildcard := special[r]
		switch {
		case escaped:
			out, escaped = append(out, r), false
		case string(r) == escape:
			escaped = true
		case isWildcard:
			out = append(out, w)
		default:
			out = append(out, r)
		}
	}

	return out
}

// matches reports whether pattern matches all of s. It backtracks only to the last anyText, so it
// runs in O(len(s) * len(pattern)).
func matches(s, pattern []rune) bool {
	i, j, star, from := 0, 0, -1, 0
	for i < len(s) {
		switch {
		case j < len(pattern) && pattern[j] == anyText:
			star, from = j, i
			j++
		case j < len(pattern) && (pattern[j] == anyOne || pattern[j] == s[i]):
			i, j = i+1, j+1
		case star >= 0:
			from++
			i, j = from, star+1
		default:
			return false
		}
	}

	for j < len(pattern) && pattern[j] == anyText {
		j++
	}

	return j == len(pattern)
}

package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
)

// httpGet returns the status and the body of a page.
func httpGet(ctx context.Context, url string) (status int, body string, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, "", err
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	return answer.StatusCode, string(text), err
}

// fetch returns what a URL says with status 200.
func fetch(url string) (string, error) {
	status, body, err := httpGet(context.Background(), url)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("%s: status %d: %s", url, status, body)
	}
	return body, err
}

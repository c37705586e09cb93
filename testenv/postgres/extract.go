package postgres

import (
	"archive/tar"
	"archive/zip"
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ulikunitz/xz"
)

// extract unpacks the .txz file of a Java archive into dir. No entry can reach outside dir.
func extract(jar []byte, dir string) error {
	files, err := zip.NewReader(bytes.NewReader(jar), int64(len(jar)))
	if err != nil {
		return err
	}

	names, _ := fs.Glob(files, "*.txz") // the pattern is valid
	if len(names) != 1 {
		return fmt.Errorf("it holds %d .txz files instead of one", len(names))
	}

	compressed, err := files.Open(names[0])
	if err != nil {
		return err
	}
	defer func() { _ = compressed.Close() }()

	stream, err := xz.NewReader(bufio.NewReader(compressed))
	if err != nil {
		return err
	}

	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()

	for entries := tar.NewReader(stream); ; {
		header, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}

		if err := extractEntry(root, header, entries); err != nil {
			return fmt.Errorf("entry %q: %w", header.Name, err)
		}
	}
}

func extractEntry(root *os.Root, header *tar.Header, content io.Reader) error {
	name := filepath.Clean(header.Name)
	if err := root.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}

	switch header.Typeflag {
	case tar.TypeDir:
		return root.MkdirAll(name, 0o755)
	case tar.TypeSymlink:
		if !filepath.IsLocal(header.Linkname) {
			return errors.New("the link leaves its directory")
		}
		return root.Symlink(header.Linkname, name)
	case tar.TypeReg:
		file, err := root.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, header.FileInfo().Mode()&0o755)
		if err != nil {
			return err
		}

		_, err = io.Copy(file, content)
		return errors.Join(err, file.Close())
	}
	return errors.New("it is not a file, a directory or a symbolic link")
}

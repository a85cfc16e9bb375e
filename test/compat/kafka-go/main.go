// A kafka-go consumer that prints the offset and key of each message.
//
//	main read BROKER TOPIC MAX_BYTES  reads partition 0 to its end
//	main consume BROKER TOPIC GROUP   consumes in a group until its input closes
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/segmentio/kafka-go"
)

func main() {
	if os.Args[1] == "consume" {
		consume(os.Args[2], os.Args[3], os.Args[4])
	} else {
		readToEnd(os.Args[2], os.Args[3], must(strconv.Atoi(os.Args[4])))
	}
}

// Uses the calls that Reader makes, because Reader does not expose its position.
func readToEnd(broker, topic string, maxBytes int) {
	conn := must(kafka.DialLeader(context.Background(), "tcp", broker, topic, 0))
	end := must(conn.ReadLastOffset())
	for position := must(conn.Seek(0, kafka.SeekStart)); position < end; {
		conn.SetReadDeadline(time.Now().Add(time.Minute))
		batch := conn.ReadBatch(1, maxBytes)
		for message, err := batch.ReadMessage(); err == nil; message, err = batch.ReadMessage() {
			show(message)
		}
		next := must(batch.Offset(), batch.Close())
		if next <= position {
			log.Fatalf("the position went from %d to %d", position, next)
		}
		position = next
	}
}

func consume(broker, topic, group string) {
	go func() {
		io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}()
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{broker}, Topic: topic, GroupID: group})
	for {
		show(must(reader.ReadMessage(context.Background())))
	}
}

func show(message kafka.Message) {
	fmt.Printf("%d %s\n", message.Offset, message.Key)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

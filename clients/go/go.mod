module github.com/rmq-lite/rmq-lite/clients/go

go 1.27

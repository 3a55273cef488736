//go:build !bsc && !optimism

// Ethereum, put together as `geth --dev` is.
package main

import (
	"flag"

	"github.com/ethereum/go-ethereum/common"
	"github.com/ethereum/go-ethereum/core"
	"github.com/ethereum/go-ethereum/eth"
	"github.com/ethereum/go-ethereum/eth/catalyst"
	"github.com/ethereum/go-ethereum/eth/ethconfig"
	"github.com/ethereum/go-ethereum/eth/filters"
	"github.com/ethereum/go-ethereum/node"
)

var amsterdam = flag.Bool("amsterdam", false, "activate Amsterdam (EIP-7708, EIP-8037) at genesis")

var filterAPI = filters.NewFilterAPI

func configure(config *ethconfig.Config) {
	config.Genesis = core.DeveloperGenesisBlock(gasLimit, nil)
	// The developer chain enables Bogota without Amsterdam, a mix of gas rules that no network has.
	config.Genesis.Config.BogotaTime = nil
	if *amsterdam {
		config.Genesis.Config.AmsterdamTime = new(uint64)
	}
}

func blockProducer(stack *node.Node, backend *eth.Ethereum) func() {
	beacon := must(catalyst.NewSimulatedBeacon(0, common.Address{}, backend))
	stack.RegisterLifecycle(beacon)
	return func() { beacon.Commit() }
}

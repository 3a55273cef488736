//go:build bsc

// BSC: its testnet's genesis contracts and all of its forks, with Parlia and the node's own miner as the only validator.
// The chain ends at block 199, because the next epoch would take the testnet's validators from those contracts.
package main

import (
	"math/big"
	"reflect"
	"slices"
	"time"

	"github.com/ethereum/go-ethereum/core"
	"github.com/ethereum/go-ethereum/crypto"
	"github.com/ethereum/go-ethereum/eth"
	"github.com/ethereum/go-ethereum/eth/ethconfig"
	"github.com/ethereum/go-ethereum/eth/filters"
	"github.com/ethereum/go-ethereum/node"
)

func filterAPI(system *filters.FilterSystem) *filters.FilterAPI {
	return filters.NewFilterAPI(system, false)
}

func configure(config *ethconfig.Config) {
	genesis := core.DefaultChapelGenesisBlock()
	forks := *genesis.Config
	for _, field := range reflect.ValueOf(&forks).Elem().Fields() {
		switch at := field.Interface().(type) {
		case *big.Int:
			if at != nil {
				field.Set(reflect.ValueOf(new(big.Int)))
			}
		case *uint64:
			if at != nil {
				field.Set(reflect.ValueOf(new(uint64)))
			}
		}
	}
	validator := crypto.PubkeyToAddress(accountKey(9).PublicKey)
	// Vanity, one validator with its BLS key, its turn length, and the seal.
	genesis.ExtraData = slices.Concat(make([]byte, 32), []byte{1}, validator[:], make([]byte, 48), []byte{1}, make([]byte, 65))
	// The first block of a UTC day calls a staking contract, which this genesis predates.
	genesis.Config, genesis.Timestamp = &forks, uint64(time.Now().Unix())
	config.Genesis, config.Miner.Etherbase = genesis, validator
}

// The miner makes a block every 450 ms while it runs, so it may add more than were requested.
func blockProducer(_ *node.Node, backend *eth.Ethereum) func() {
	return func() {
		heads := make(chan core.ChainHeadEvent, 8)
		subscription := backend.BlockChain().SubscribeChainHeadEvent(heads)
		defer subscription.Unsubscribe()
		must(0, backend.TxPool().Sync())
		pending, _ := backend.TxPool().Stats()
		must(0, backend.StartMining())
		// After a pause, the miner may find its slot over, and seal an empty block.
		for extra := 0; (<-heads).Header.GasUsed == 0 && pending > 0 && extra < 5; extra++ {
		}
		backend.StopMining()
		for backend.IsMining() {
			time.Sleep(time.Millisecond)
		}
	}
}

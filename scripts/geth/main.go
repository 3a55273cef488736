// Runs geth or one of its forks in the place of anvil, with the node's own mempool, virtual machine, database and
// JSON-RPC. Only `anvil_mine` is ours, so that tests say when a block is made.
//
// The forks keep geth's module path. So each has a module file, and a source file with its genesis and block producer:
//
//	go build
//	go build -modfile=bsc.mod -tags=bsc
//	go build -modfile=optimism.mod -tags=optimism
package main

import (
	"crypto/ecdsa"
	"flag"
	"fmt"
	"log"
	"math/big"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/ethereum/go-ethereum/accounts/keystore"
	"github.com/ethereum/go-ethereum/common/hexutil"
	"github.com/ethereum/go-ethereum/core"
	"github.com/ethereum/go-ethereum/core/rawdb"
	"github.com/ethereum/go-ethereum/core/types"
	"github.com/ethereum/go-ethereum/crypto"
	"github.com/ethereum/go-ethereum/eth"
	"github.com/ethereum/go-ethereum/eth/ethconfig"
	"github.com/ethereum/go-ethereum/eth/filters"
	"github.com/ethereum/go-ethereum/eth/tracers"
	_ "github.com/ethereum/go-ethereum/eth/tracers/native" // Registers callTracer.
	"github.com/ethereum/go-ethereum/node"
	"github.com/ethereum/go-ethereum/p2p"
	"github.com/ethereum/go-ethereum/params"
	"github.com/ethereum/go-ethereum/rpc"
)

const gasLimit = 30_000_000

// Miner implements `anvil_mine`.
type Miner struct {
	produceBlock func()
	turn         sync.Mutex
}

func (miner *Miner) Mine(blocks hexutil.Uint64) {
	miner.turn.Lock()
	defer miner.turn.Unlock()
	for range blocks {
		miner.produceBlock()
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func accountKey(number int) *ecdsa.PrivateKey {
	return must(crypto.ToECDSA(crypto.Keccak256(fmt.Append(nil, "test account ", number))))
}

// Gives the node ten accounts with 10,000 ether each, as anvil has. Everybody can compute their keys.
func addAccounts(stack *node.Node, genesis *core.Genesis) {
	keys := keystore.NewKeyStore(stack.KeyStoreDir(), 2, 1)
	stack.AccountManager().AddBackend(keys)
	balance := new(big.Int).Mul(big.NewInt(10_000), big.NewInt(params.Ether))
	for number := range 10 {
		key := accountKey(number)
		address := crypto.PubkeyToAddress(key.PublicKey)
		genesis.Alloc[address] = types.Account{Balance: balance}
		if !keys.HasAddress(address) {
			must(keys.ImportECDSA(key, ""))
		}
	}
	for _, account := range keys.Accounts() {
		must(account, keys.Unlock(account, ""))
	}
}

func main() {
	host := flag.String("host", "127.0.0.1", "the address of JSON-RPC")
	port := flag.Int("port", 8545, "its port")
	chainID := flag.Uint64("chain-id", 31337, "the chain's id")
	state := flag.String("state", "state.json", "the database is put beside this file")
	flag.Bool("no-mining", true, "always so")
	flag.Parse()

	stack := must(node.New(&node.Config{
		Name: "geth", DataDir: filepath.Dir(*state), P2P: p2p.Config{NoDiscovery: true},
		HTTPHost: *host, HTTPPort: *port, HTTPVirtualHosts: []string{"*"}, HTTPTimeouts: rpc.DefaultHTTPTimeouts,
		HTTPModules:       []string{"eth", "net", "web3", "debug", "anvil"},
		BatchRequestLimit: node.DefaultConfig.BatchRequestLimit, BatchResponseMaxSize: node.DefaultConfig.BatchResponseMaxSize,
	}))
	config := ethconfig.Defaults
	config.NetworkId, config.SyncMode, config.StateScheme = *chainID, ethconfig.FullSync, rawdb.PathScheme
	config.DatabaseCache, config.TrieCleanCache, config.TrieDirtyCache, config.SnapshotCache = 16, 16, 16, 16
	configure(&config)
	config.Genesis.Config.ChainID = new(big.Int).SetUint64(*chainID)
	addAccounts(stack, config.Genesis)

	backend := must(eth.New(stack, &config))
	stack.RegisterAPIs(tracers.APIs(backend.APIBackend))
	stack.RegisterAPIs([]rpc.API{
		{Namespace: "eth", Service: filterAPI(filters.NewFilterSystem(backend.APIBackend, filters.Config{}))},
		{Namespace: "anvil", Service: &Miner{produceBlock: blockProducer(stack, backend)}},
	})
	must(stack, stack.Start())

	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	<-signals
	must(stack, stack.Close())
}

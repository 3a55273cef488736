// Runs geth in the place of anvil. It is put together as `geth --dev` is: the same pool of transactions, virtual machine,
// database and JSON-RPC. Only `anvil_mine` is ours, so that tests say when a block is made.
package main

import (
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
	"github.com/ethereum/go-ethereum/common"
	"github.com/ethereum/go-ethereum/common/hexutil"
	"github.com/ethereum/go-ethereum/core"
	"github.com/ethereum/go-ethereum/core/rawdb"
	"github.com/ethereum/go-ethereum/core/types"
	"github.com/ethereum/go-ethereum/crypto"
	"github.com/ethereum/go-ethereum/eth"
	"github.com/ethereum/go-ethereum/eth/catalyst"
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
	beacon *catalyst.SimulatedBeacon
	turn   sync.Mutex
}

func (miner *Miner) Mine(blocks hexutil.Uint64) {
	miner.turn.Lock()
	defer miner.turn.Unlock()
	for range blocks {
		miner.beacon.Commit()
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// Gives the node ten accounts with 10,000 ether each, as anvil has. Everybody can compute their keys.
func addAccounts(stack *node.Node, genesis *core.Genesis) {
	keys := keystore.NewKeyStore(stack.KeyStoreDir(), 2, 1)
	stack.AccountManager().AddBackend(keys)
	balance := new(big.Int).Mul(big.NewInt(10_000), big.NewInt(params.Ether))
	for number := range 10 {
		key := must(crypto.ToECDSA(crypto.Keccak256(fmt.Append(nil, "test account ", number))))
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
	amsterdam := flag.Bool("amsterdam", false, "activate Amsterdam (EIP-7708, EIP-8037) at genesis")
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
	config.Genesis = core.DeveloperGenesisBlock(gasLimit, nil)
	config.Genesis.Config.ChainID = new(big.Int).SetUint64(*chainID)
	// The developer chain enables Bogota without Amsterdam, a mix of gas rules that no network has.
	config.Genesis.Config.BogotaTime = nil
	if *amsterdam {
		config.Genesis.Config.AmsterdamTime = new(uint64)
	}
	addAccounts(stack, config.Genesis)

	backend := must(eth.New(stack, &config))
	beacon := must(catalyst.NewSimulatedBeacon(0, common.Address{}, backend))
	stack.RegisterLifecycle(beacon)
	stack.RegisterAPIs(tracers.APIs(backend.APIBackend))
	stack.RegisterAPIs([]rpc.API{
		{Namespace: "eth", Service: filters.NewFilterAPI(filters.NewFilterSystem(backend.APIBackend, filters.Config{}))},
		{Namespace: "anvil", Service: &Miner{beacon: beacon}},
	})
	must(stack, stack.Start())

	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	<-signals
	must(stack, stack.Close())
}

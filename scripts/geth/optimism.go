//go:build optimism

// Optimism at its Isthmus upgrade: op-geth, driven through the Engine API as op-node drives it. Each block starts with
// the deposit transaction that sets the L1 data fee and the operator fee.
package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"log"
	"math/big"
	"slices"
	"time"

	"github.com/ethereum/go-ethereum/beacon/engine"
	"github.com/ethereum/go-ethereum/common"
	"github.com/ethereum/go-ethereum/common/hexutil"
	"github.com/ethereum/go-ethereum/consensus/misc/eip1559"
	"github.com/ethereum/go-ethereum/core"
	"github.com/ethereum/go-ethereum/core/types"
	"github.com/ethereum/go-ethereum/crypto"
	"github.com/ethereum/go-ethereum/eth"
	"github.com/ethereum/go-ethereum/eth/catalyst"
	"github.com/ethereum/go-ethereum/eth/ethconfig"
	"github.com/ethereum/go-ethereum/eth/filters"
	"github.com/ethereum/go-ethereum/node"
	"github.com/ethereum/go-ethereum/params"
	"github.com/ethereum/go-ethereum/superchain"
)

// A chain in op-geth's registry whose genesis has the Isthmus versions of `L1Block` and `GasPriceOracle`.
const predeploysOf = 420120009

var (
	filterAPI = filters.NewFilterAPI
	depositor = common.HexToAddress("0xDeaDDEaDDeAdDeAdDEAdDEaddeAddEAdDEAd0001")
	oracle    = common.HexToAddress("0x420000000000000000000000000000000000000F")
)

func configure(config *ethconfig.Config) {
	var registered struct{ Alloc types.GenesisAlloc }
	must(0, json.Unmarshal(must(must(superchain.GetChain(predeploysOf)).GenesisData()), &registered))
	forks := *params.OptimismTestConfig
	forks.JovianTime = nil
	config.Genesis = &core.Genesis{
		Config: &forks, Alloc: registered.Alloc, GasLimit: gasLimit, Difficulty: new(big.Int),
		BaseFee: big.NewInt(1_000_000), ExtraData: eip1559.EncodeHoloceneExtraData(250, 6),
	}
}

// The L1 base fee differs in every block, so a fee that is priced at the wrong block shows in the ledger.
func l1Attributes(height uint64) []byte {
	word := func(number uint64) []byte { return common.BigToHash(new(big.Int).SetUint64(number)).Bytes() }
	uint32s := func(number uint32) []byte { return binary.BigEndian.AppendUint32(nil, number) }
	return slices.Concat(
		types.IsthmusL1AttributesSelector, uint32s(5_227), uint32s(1_014_213), make([]byte, 24),
		word(20*params.GWei+height*params.GWei/100), word(params.GWei), make([]byte, 64),
		// The operator fee's scalar and constant.
		uint32s(1_500_000+uint32(height)), binary.BigEndian.AppendUint64(nil, 777),
	)
}

func deposit(height uint64, to common.Address, data []byte) []byte {
	source := crypto.Keccak256Hash(binary.BigEndian.AppendUint64(nil, height), data)
	return must(types.NewTx(&types.DepositTx{
		SourceHash: source, From: depositor, To: &to, Value: new(big.Int), Gas: 1_000_000, Data: data,
	}).MarshalBinary())
}

func blockProducer(_ *node.Node, backend *eth.Ethereum) func() {
	api, background := catalyst.NewConsensusAPI(backend), context.Background()
	produce := func() {
		must(0, backend.TxPool().Sync())
		parent := backend.BlockChain().CurrentBlock()
		height, limit := parent.Number.Uint64()+1, uint64(gasLimit)
		deposits := [][]byte{deposit(height, types.L1BlockAddr, l1Attributes(height))}
		if height == 1 {
			for _, upgrade := range []string{"setEcotone()", "setFjord()", "setIsthmus()"} {
				deposits = append(deposits, deposit(height, oracle, crypto.Keccak256([]byte(upgrade))[:4]))
			}
		}
		started := must(api.ForkchoiceUpdatedV3(background, engine.ForkchoiceStateV1{HeadBlockHash: parent.Hash()}, &engine.PayloadAttributes{
			Timestamp: max(parent.Time+1, uint64(time.Now().Unix())), Withdrawals: []*types.Withdrawal{}, BeaconRoot: new(common.Hash),
			Transactions: deposits, GasLimit: &limit, EIP1559Params: eip1559.EncodeHolocene1559Params(250, 6),
		}))
		// The payload is built in the background, and requesting it ends that.
		time.Sleep(200 * time.Millisecond)
		block := *must(api.GetPayloadV4(*started.PayloadID)).ExecutionPayload
		if status := must(api.NewPayloadV4(background, block, []common.Hash{}, new(common.Hash), []hexutil.Bytes{})); status.Status != engine.VALID {
			log.Fatal(status)
		}
		must(api.ForkchoiceUpdatedV3(background, engine.ForkchoiceStateV1{HeadBlockHash: block.BlockHash}, nil))
	}
	if backend.BlockChain().CurrentBlock().Number.Sign() == 0 {
		produce()
	}
	return produce
}

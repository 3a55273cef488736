// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

import "@openzeppelin/contracts/token/ERC20/ERC20.sol";
import "@openzeppelin/contracts/token/ERC20/extensions/ERC4626.sol";
import "@openzeppelin/contracts/token/ERC721/ERC721.sol";
import "@openzeppelin/contracts/token/ERC1155/ERC1155.sol";

/// OpenZeppelin's ERC-20 with 6 decimals. Its issuer can change how it behaves.
contract Coin is ERC20("Test coin", "TEST") {
    enum Mode { Usual, ReturnsFalse, Paused, KeepsHundredth }

    Mode public mode;
    mapping(address => bool) public frozen;

    constructor() {
        _mint(msg.sender, 1e15);
    }

    function decimals() public pure override returns (uint8) {
        return 6;
    }

    function behave(Mode next) external {
        mode = next;
    }

    /// Nothing leaves this address any more.
    function freeze(address account) external {
        frozen[account] = true;
    }

    function transfer(address to, uint256 amount) public override returns (bool) {
        if (mode == Mode.ReturnsFalse) return false;
        require(mode != Mode.Paused, "the coin is paused");
        require(!frozen[msg.sender], "the issuer has frozen this address");
        uint256 fee = mode == Mode.KeepsHundredth ? amount / 100 : 0;
        if (fee > 0) _transfer(msg.sender, address(this), fee);
        _transfer(msg.sender, to, amount - fee);
        return true;
    }
}

/// As Tether's contract on Ethereum: `transfer` returns nothing.
contract SilentCoin {
    mapping(address => uint256) public balanceOf;

    event Transfer(address indexed from, address indexed to, uint256 value);

    constructor() {
        balanceOf[msg.sender] = 1e15;
    }

    function transfer(address to, uint256 amount) external {
        balanceOf[msg.sender] -= amount;
        balanceOf[to] += amount;
        emit Transfer(msg.sender, to, amount);
    }
}

/// OpenZeppelin's ERC-721 with two items.
contract Apes is ERC721("Test apes", "APES") {
    constructor() {
        _mint(msg.sender, 7804);
        _mint(msg.sender, type(uint256).max);
    }
}

/// OpenZeppelin's ERC-1155. Anybody can make more items.
contract Swords is ERC1155("") {
    constructor() {
        _mint(msg.sender, 12, 1000, "");
    }

    /// Sends one of each of so many new items, from number `first` on.
    function scatter(address to, uint256 first, uint256 count) external {
        uint256[] memory items = new uint256[](count);
        uint256[] memory amounts = new uint256[](count);
        for (uint256 i = 0; i < count; i++) (items[i], amounts[i]) = (first + i, 1);
        _mintBatch(to, items, amounts, "");
    }
}

/// OpenZeppelin's ERC-4626 vault. It gains when somebody pays it its asset. Anybody can change how it behaves.
contract Vault is ERC4626 {
    /// The numbers of `Mode` in coins.rs.
    uint8 constant PAUSED = 2;
    uint8 constant TAKES_HALF = 4;

    uint8 mode;

    constructor(IERC20 coin) ERC20("Test shares", "SHARES") ERC4626(coin) {}

    function behave(uint8 next) external {
        mode = next;
    }

    function deposit(uint256 assets, address receiver) public override returns (uint256) {
        require(mode != PAUSED, "the vault is paused");
        return super.deposit(mode == TAKES_HALF ? assets / 2 : assets, receiver);
    }
}

/// As WETH9: `deposit` and `withdraw` log no `Transfer`.
contract WrappedEther {
    mapping(address => uint256) public balanceOf;

    event Transfer(address indexed from, address indexed to, uint256 value);
    event Deposit(address indexed to, uint256 value);
    event Withdrawal(address indexed from, uint256 value);

    function deposit() external payable {
        balanceOf[msg.sender] += msg.value;
        emit Deposit(msg.sender, msg.value);
    }

    function withdraw(uint256 amount) external {
        balanceOf[msg.sender] -= amount;
        payable(msg.sender).transfer(amount);
        emit Withdrawal(msg.sender, amount);
    }

    function transfer(address to, uint256 amount) external returns (bool) {
        balanceOf[msg.sender] -= amount;
        balanceOf[to] += amount;
        emit Transfer(msg.sender, to, amount);
        return true;
    }
}

/// As wstETH: a plain payment stakes ether. Five ether buy four tokens.
contract StakingPool is ERC20("Test stake", "STAKE") {
    receive() external payable {
        _mint(msg.sender, msg.value * 4 / 5);
    }
}

/// Has the function of Uniswap's SwapRouter02. It wraps its own ether, and sells one for 1,000 coins.
contract Router {
    struct Swap {
        IERC20 tokenIn;
        WrappedEther tokenOut;
        uint24 fee;
        address recipient;
        uint256 amountIn;
        uint256 amountOutMinimum;
        uint160 sqrtPriceLimitX96;
    }

    receive() external payable {}

    function exactInputSingle(Swap calldata swap) external payable returns (uint256 amountOut) {
        require(swap.fee == 500 && swap.sqrtPriceLimitX96 == 0, "no such pool");
        amountOut = swap.amountIn * 1e9;
        require(amountOut >= swap.amountOutMinimum, "Too little received");
        swap.tokenIn.transferFrom(msg.sender, address(this), swap.amountIn);
        swap.tokenOut.deposit{value: amountOut}();
        swap.tokenOut.transfer(swap.recipient, amountOut);
    }
}

/// Has the functions that USDC has for its issuer.
contract IssuedCoin is ERC20("Test dollar", "USDX") {
    address immutable issuer;
    mapping(address => bool) public isBlacklisted;

    modifier onlyIssuer() {
        require(msg.sender == issuer, "the caller is not the issuer");
        _;
    }

    constructor(address wallet) {
        issuer = wallet;
    }

    function decimals() public pure override returns (uint8) {
        return 6;
    }

    function mint(address to, uint256 amount) external onlyIssuer {
        _mint(to, amount);
    }

    function burn(uint256 amount) external onlyIssuer {
        _burn(msg.sender, amount);
    }

    function blacklist(address account) external onlyIssuer {
        isBlacklisted[account] = true;
    }

    function _update(address from, address to, uint256 amount) internal override {
        require(!isBlacklisted[from] && !isBlacklisted[to], "the issuer has frozen this address");
        super._update(from, to, amount);
    }
}

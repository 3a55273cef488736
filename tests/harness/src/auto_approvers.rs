//! Two auto-approvers for Lightning payments, for which human approval is too slow, and the
//! accounting system that they check each payment against. Both must approve, so that a single
//! compromised auto-approver can't move funds.
//!
//! An auto-approver is software that votes for a withdrawal only if the accounting system has a
//! matching record of it, an *order*.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use serde_json::{Value, json};
use strongroom_domain::Date;

use strongroom_sandbox::deployment::{Deployment, OrderCallback, Staff};
use strongroom_sandbox::regtest::LightningNetwork;
use strongroom_sandbox::regtest::process::{Process, free_port};

use crate::prelude::*;

/// Two `strongroom approval auto` processes, which run until this is dropped.
pub struct AutoApprovers {
    _processes: [Process; 2],
    orders: Orders,
}

/// The accounting system's orders, by their external ID.
pub type Orders = Arc<Mutex<BTreeMap<String, Value>>>;

impl AutoApprovers {
    /// Enrolls and starts the auto-approvers, and makes them the approvers of Lightning payments.
    pub fn start(strongroom: &Deployment) -> Self {
        let port = free_port();
        let orders = serve_orders(port);
        let callback =
            OrderCallback { url: format!("http://127.0.0.1:{port}/orders"), token: None };
        let processes = [1, 2].map(|number| callback.start_auto_approver(strongroom, number).1);
        ask_auto_approvers(&strongroom.staff);
        Self { _processes: processes, orders }
    }

    /// Gives a withdrawal request an external ID and an order date, and records it in the
    /// accounting system. Returns the request body to send.
    pub fn order(&self, mut request: Value) -> Value {
        let mut orders = self.orders.lock().expect("the orders");
        let external_id = format!("withdrawal-{}", orders.len());
        request["external_id"] = json!(external_id);
        request["order_date"] = json!(Date::from_timestamp(SystemTime::now().into()));
        orders.insert(external_id, request.clone());
        request
    }
}

/// Changes the policy so that auto-approvers, instead of humans, approve Lightning payments. With
/// no human involved, the policy must also have a velocity limit.
fn ask_auto_approvers(staff: &Staff) {
    let mut policy = staff.initiator().get("/policy").ok()["policy"].take();
    let network = LightningNetwork::NETWORK;
    let asset = network.native_asset();
    let capacity = LightningNetwork::CAPACITY.to_string();
    let rules = policy["rules"].as_array_mut().expect("a list");
    // Lightning shares its asset with the underlying chain, so the rule that requires human
    // approval is narrowed to that chain.
    let name = format!("amounts-{}", asset.network());
    let asks_humans = rules.iter_mut().find(|rule| rule["id"] == name.as_str());
    asks_humans.expect("a rule")["scope"] = json!({ "networks": [asset.network()] });
    let require = json!([{ "approvals": 2, "group": "auto-approvers" }]);
    let max = json!({ "amount": { "asset": asset, "units": capacity } });
    for (id, effect) in [
        ("auto-approvers-approve", json!({ "approvals": { "require": require } })),
        (
            "auto-approvers-a-day",
            json!({ "velocity": { "window_s": 86_400, "per": "wallet", "max": max } }),
        ),
    ] {
        rules.push(json!({ "id": id, "scope": { "networks": [network] }, "effect": effect }));
    }
    staff.enact(policy);
}

/// Starts an accounting system that serves `/orders/EXTERNAL_ID` until this process exits.
pub fn serve_orders(port: u16) -> Orders {
    let listener = TcpListener::bind(("127.0.0.1", port)).expect("a free port");
    let orders = Orders::default();
    let served_orders = Arc::clone(&orders);
    std::thread::spawn(move || {
        for auto_approver in listener.incoming().flatten() {
            let orders = Arc::clone(&served_orders);
            // An auto-approver may close its connection early.
            std::thread::spawn(move || drop(respond(auto_approver, &orders)));
        }
    });
    orders
}

/// Serves all requests on one connection.
fn respond(auto_approver: TcpStream, orders: &Orders) -> std::io::Result<()> {
    let mut auto_approver = BufReader::new(auto_approver);
    let mut line = String::new();
    let mut order = None;
    while auto_approver.read_line(&mut line)? > 0 {
        if let Some(path) = line.strip_prefix("GET /orders/") {
            let external_id = path.split(' ').next().unwrap_or_default();
            order = orders.lock().expect("the orders").get(external_id).map(Value::to_string);
        } else if line == "\r\n" {
            let status = if order.is_some() { "200 OK" } else { "404 Not Found" };
            let body = order.take().unwrap_or_default();
            let head = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n", body.len());
            auto_approver.get_mut().write_all((head + &body).as_bytes())?;
        }
        line.clear();
    }
    Ok(())
}

//! `keystead-harness`: one check per subcommand.
//!
//! Prints a one-line summary. The exit status is 0 on success, 1 if there are violations, which go
//! to standard error, and 2 if the check itself could not run.

use std::io::Write;
use std::net::SocketAddr;
use std::process::ExitCode;

use anyhow::Result;
use clap::{Args, Parser, Subcommand};
use keystead_harness::checks::{
    CheckReport, audit, audit_cost, audit_flood, audit_size, bare_server, bench, bench_batches,
    bench_cluster, bench_grants, bench_latency, bench_openbao, bench_start, chaos, contention,
    dump_materials, fairness, listings, memory, mutations, noisy_neighbour, retries, revocation,
    sim, slow_keys, slow_member, soak, stdio_crypto, syscalls, tamper, timing, tls, wycheproof,
};
use keystead_harness::proxy::ReplyDroppingProxy;

#[derive(Parser)]
#[command(name = "keystead-harness", about = "Checks of real nodes")]
struct Arguments {
    #[command(subcommand)]
    check: Check,
}

#[derive(Subcommand)]
enum Check {
    /// Checks with strace that each mutation is logged and synced before its response.
    Syscalls(syscalls::Options),
    /// Kills a node at random; checks that every response is audited and no secret is logged.
    AuditUnderKill(audit::Options),
    /// Compares the Encrypt throughput of a production node with that of a release.
    AuditCost(bench::Options),
    /// Compares batches of Encrypt with single gRPC calls.
    BenchBatches(bench::Options),
    /// Compares Encrypt by a grantee with many grants with Encrypt by a grantee with one.
    BenchGrants(bench_grants::Options),
    /// Measures the latency of Encrypt at several loads.
    BenchLatency(bench::Options),
    /// Measures the start and the memory of a node with many keys.
    BenchStart(bench_start::Options),
    /// Compares cryptographic operations with OpenBao's transit engine.
    BenchOpenbao(bench_openbao::Options),
    /// Checks that unauthenticated requests stop no caller and displace no record of a change.
    AuditFlood(audit_flood::Options),
    /// Measures the size, the memory and the search time of a large audit trail.
    AuditSize(audit_size::Options),
    /// Checks that a retried call takes effect once when its first response is lost.
    Retries(retries::Options),
    /// Checks that mutated and damaged requests cause no crash, internal error or memory growth.
    Mutations(mutations::Options),
    /// Checks a cluster's consistency under load while nodes are killed, paused and partitioned.
    Chaos(chaos::Options),
    /// Checks that no node allows a use of a key after the revocation is acknowledged.
    Revocation(revocation::Options),
    /// Checks the guarantees of simulated Regions under network, disk and clock faults.
    Sim(sim::Options),
    /// Compares Encrypt throughput with that of a bare HTTP server.
    Bench(bench::Options),
    /// Compares the write throughput of three nodes with etcd's, and measures Encrypt latency.
    BenchCluster(bench_cluster::Options),
    /// Checks that long listings return each item once despite concurrent changes.
    Listings(listings::Options),
    /// Measures Encrypt latency while another account exceeds its request quota.
    Fairness(fairness::Options),
    /// Measures Encrypt latency while another account sends the most expensive requests.
    Neighbour(noisy_neighbour::Options),
    /// Measures memory per key.
    Memory(memory::Options),
    /// Checks that a cluster's memory levels off under a long mixed load.
    Soak(soak::Options),
    /// Measures Encrypt latency while RSA keys are generated.
    SlowKeys(slow_keys::Options),
    /// Measures Encrypt latency while one member of a cluster is paused.
    SlowMember(slow_member::Options),
    /// Measures the mutation rate of concurrent callers on one key.
    Contention(contention::Options),
    /// Checks that the time to reject a ciphertext does not reveal which part was wrong.
    Timing(timing::Options),
    /// Runs Project Wycheproof's test vectors through the API, with imported keys.
    Wycheproof(wycheproof::Options),
    /// Checks which key exchange a running node negotiates with a TLS client.
    TlsGroup(tls::Options),
    /// Runs a proxy that drops responses, for client tests. Prints its address; runs until killed.
    Proxy(ProxyOptions),
    /// Runs MAC and signature requests from standard input, for tests in other languages.
    Material,
    /// Prints all key material of a stopped node.
    Materials(dump_materials::Options),
    /// Changes a key policy on the disk of one stopped member.
    Tamper(tamper::Options),
    /// Runs the bare HTTP server that `bench` compares with.
    #[command(hide = true)]
    BareServer(bare_server::Options),
}

#[derive(Args)]
struct ProxyOptions {
    /// Drop the response to the first attempt of each call.
    #[arg(long, required = true)]
    drop_first_reply: bool,
    /// The operation whose responses are dropped.
    #[arg(long, default_value = "CreateKey")]
    operation: String,
    /// Address of the node to forward requests to.
    #[arg(long, value_name = "ADDR")]
    target: SocketAddr,
}

#[tokio::main]
async fn main() -> ExitCode {
    let outcome = match Arguments::parse().check {
        Check::Syscalls(options) => syscalls::run(&options).await,
        Check::AuditUnderKill(options) => audit::run(&options).await,
        Check::AuditCost(options) => audit_cost::run(&options).await,
        Check::BenchBatches(options) => bench_batches::run(&options).await,
        Check::BenchGrants(options) => bench_grants::run(&options).await,
        Check::BenchLatency(options) => bench_latency::run(&options).await,
        Check::BenchStart(options) => bench_start::run(&options).await,
        Check::BenchOpenbao(options) => bench_openbao::run(&options).await,
        Check::AuditFlood(options) => audit_flood::run(&options).await,
        Check::AuditSize(options) => audit_size::run(&options).await,
        Check::Retries(options) => retries::run(&options).await,
        Check::Mutations(options) => mutations::run(&options).await,
        Check::Chaos(options) => chaos::run(&options).await,
        Check::Revocation(options) => revocation::run(&options).await,
        Check::Sim(options) => sim::run(&options),
        Check::Bench(options) => bench::run(&options).await,
        Check::BenchCluster(options) => bench_cluster::run(&options).await,
        Check::Listings(options) => listings::run(&options).await,
        Check::Fairness(options) => fairness::run(&options).await,
        Check::Neighbour(options) => noisy_neighbour::run(&options).await,
        Check::Memory(options) => memory::run(&options).await,
        Check::Soak(options) => soak::run(&options).await,
        Check::SlowKeys(options) => slow_keys::run(&options).await,
        Check::SlowMember(options) => slow_member::run(&options).await,
        Check::Contention(options) => contention::run(&options).await,
        Check::Timing(options) => timing::run(&options),
        Check::Wycheproof(options) => wycheproof::run(&options).await,
        Check::TlsGroup(options) => tls::run(&options).await,
        Check::Proxy(options) => run_proxy(&options).await.map(|()| CheckReport::default()),
        Check::Material => stdio_crypto::run().map(|()| CheckReport::default()),
        Check::Materials(options) => {
            dump_materials::run(&options).await.map(|()| CheckReport::default())
        }
        Check::Tamper(options) => tamper::run(options).map(|()| CheckReport::default()),
        Check::BareServer(options) => {
            bare_server::serve(&options).await.map(|()| CheckReport::default())
        }
    };
    report(outcome)
}

fn report(outcome: Result<CheckReport>) -> ExitCode {
    let mut errors = std::io::stderr();
    // Write errors cannot be reported anywhere; the exit code still carries the result.
    match outcome {
        Ok(outcome) => {
            let _ = writeln!(std::io::stdout(), "{}", outcome.summary);
            for violation in &outcome.violations {
                let _ = writeln!(errors, "violation: {violation}");
            }
            ExitCode::from(u8::from(!outcome.violations.is_empty()))
        }
        Err(error) => {
            let _ = writeln!(errors, "keystead-harness: {error:#}");
            ExitCode::from(2)
        }
    }
}

async fn run_proxy(options: &ProxyOptions) -> Result<()> {
    let proxy = ReplyDroppingProxy::start(options.target, &options.operation).await?;
    writeln!(std::io::stdout(), "{}", proxy.address())?;
    std::future::pending().await
}

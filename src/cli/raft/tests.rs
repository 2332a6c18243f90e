//! The `raft` commands against a member whose responses are scripted.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;

use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpSocket};

use super::*;
use crate::clock::Clock;
use crate::lifecycle::Lifecycle;
use crate::raft::PeerStatus;
use crate::remoting::routes::Lane;
use crate::remoting::{Answer, Call, Listener, Peer, Refusal, Routes, Service};
use crate::wire::code::{request, response};
use crate::wire::command::Reply;
use crate::wire::fields::NoHeader;

/// Responds to each [`STEER_GROUP`] with the next step of its script, and is its own NameServer.
struct ScriptedMember {
    address: String,
    script: Mutex<VecDeque<Result<Status, ChangeError>>>,
    /// How many more broker lists show it as a slave.
    lists_without_master: AtomicUsize,
    life: Lifecycle,
}

impl Service for ScriptedMember {
    fn disconnected(&self, _: &Arc<Peer>) {}
}

impl ScriptedMember {
    async fn start(script: impl Into<VecDeque<Result<Status, ChangeError>>>) -> Arc<Self> {
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap().to_string();
        let (script, lists_without_master) = (Mutex::new(script.into()), AtomicUsize::new(0));
        let member = Arc::new(Self { address, script, lists_without_master, life: Lifecycle::new() });
        let routes = Routes::new().on(STEER_GROUP, Lane::Admin, Self::next_step).on(
            request::GET_BROKER_CLUSTER_INFO,
            Lane::Admin,
            Self::brokers,
        );
        let idle = Duration::from_secs(120);
        Listener::serve(socket, Arc::new(routes), member.clone(), Clock::new(), idle, &member.life).unwrap();
        member
    }

    fn brokers(self: &Arc<Self>, _: Call<NoHeader>) -> Answer {
        let left = self.lists_without_master.try_update(SeqCst, SeqCst, |left| left.checked_sub(1));
        let id = if left.is_ok() { "1" } else { "0" };
        let brokers = json!({"brokerAddrTable": {"g": {"brokerAddrs": {id: self.address}}}});
        Ok(Reply::success().body(brokers.to_string()))
    }

    /// Runs `raft transfer n0`.
    async fn transfer_to_n0(&self) -> anyhow::Result<Vec<Status>> {
        let selector = GroupSelector { cluster: Cluster::behind(&self.address), broker: None, web: None };
        let change = SteerGroupRequestHeader { transfer: Some("n0".into()), ..SHOW };
        Ok(selector.change(selector.find().await?, &change).await?.views)
    }

    fn next_step(self: &Arc<Self>, _: Call<SteerGroupRequestHeader>) -> Answer {
        match self.script.lock().pop_front().expect("the script has a step for each request") {
            Ok(view) => Ok(Reply::success().body(json!(view).to_string())),
            Err(error) => Err(Refusal::new(response::SYSTEM_ERROR, error.to_string())),
        }
    }
}

/// Returns a member's view of a group of `size` voters.
fn view(id: &str, role: Role, size: usize) -> Status {
    let voter = |number| PeerStatus {
        id: format!("n{number}"),
        address: String::new(),
        votes: true,
        reachable: None,
        lag_entries: None,
        lag_bytes: None,
    };
    let (leader, members) = ((role == Role::Leader).then(|| id.to_owned()), (0..size).map(voter).collect());
    Status { id: id.to_owned(), role, term: 2, leader, elections: 1, members, ..Status::default() }
}

/// Sends a change to the leader n0 at this address.
async fn change_at(address: &str) -> anyhow::Result<bool> {
    let members = Members {
        addresses: vec![address.to_owned()],
        views: vec![view("n0", Role::Leader, 3)],
        ..Members::default()
    };
    let change = SteerGroupRequestHeader { remove: Some("n1".into()), ..SHOW };
    members.change(&Cluster::behind(""), &change).await
}

async fn change_that_fails_with(error: ChangeError) -> Result<bool, String> {
    let member = ScriptedMember::start([Err(error)]).await;
    change_at(&member.address).await.map_err(|cause| format!("{cause:#}"))
}

#[tokio::test]
async fn accepted_change_is_not_reported_as_rejected() {
    for error in [ChangeError::NotConfirmed, ChangeError::NotTakenOver] {
        let text = error.to_string();
        assert_eq!(change_that_fails_with(error).await, Err(text));
    }
}

#[tokio::test]
async fn member_name_is_not_taken_for_the_not_leader_error() {
    let not_leader = ChangeError::NotLeader("n0".to_owned());
    let unknown = ChangeError::UnknownMember { name: not_leader.to_string(), members: vec!["n0".to_owned()] };
    assert_eq!(change_that_fails_with(not_leader).await, Ok(false));
    let error = change_that_fails_with(unknown).await.unwrap_err();
    assert!(error.contains("is not in the Raft group"), "{error}");
}

#[tokio::test]
async fn refused_connection_to_the_leader_is_retried() {
    // The socket reserves the port without listening on it.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    assert!(!change_at(&socket.local_addr().unwrap().to_string()).await.unwrap());
}

#[tokio::test]
async fn change_without_a_response_is_not_retried() {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap().to_string();
    let close_after_request = async { socket.accept().await.unwrap().0.readable().await.unwrap() };
    let (result, ()) = tokio::join!(change_at(&address), close_after_request);
    let error = result.unwrap_err().to_string();
    assert!(error.contains("may still take effect"), "{error}");
}

#[tokio::test]
async fn transfer_succeeds_if_its_member_wins_the_election() {
    let leader = view("n0", Role::Leader, 1);
    let already = || Err(ChangeError::AlreadyLeader("n0".to_owned()));
    let candidate = view("n0", Role::Candidate, 1);
    let leads = || Ok(leader.clone());
    let elected = ScriptedMember::start([Ok(candidate), leads(), already(), leads()]).await;
    assert_eq!(elected.transfer_to_n0().await.unwrap(), std::slice::from_ref(&leader));

    let led_before = ScriptedMember::start([Ok(leader), already()]).await;
    let error = led_before.transfer_to_n0().await.unwrap_err().to_string();
    assert!(error.ends_with("is already the leader"), "{error}");
}

#[tokio::test]
async fn transfer_waits_until_the_leader_is_the_master() {
    let member = ScriptedMember::start([(); 6].map(|()| Ok(view("n0", Role::Leader, 1)))).await;
    member.lists_without_master.store(4, SeqCst);
    member.transfer_to_n0().await.unwrap();
    assert_eq!(member.lists_without_master.load(SeqCst), 0);
}

#[test]
fn wiped_member_does_not_count_towards_a_majority() {
    let check = |views: [&Status; 2]| {
        Members { views: views.into_iter().cloned().collect(), ..Members::default() }.check_majority()
    };
    let (candidate, catching_up) = (view("n0", Role::Candidate, 3), view("n1", Role::Learner, 3));
    let empty = Status { term: 1, elections: 0, ..catching_up.clone() };
    // One that started before the others is a candidate.
    for role in [Role::Learner, Role::Candidate] {
        let error = check([&candidate, &Status { role, ..empty.clone() }]).unwrap_err().to_string();
        assert!(error.contains("cannot vote yet"), "{error}");
    }
    check([&candidate, &catching_up]).unwrap();
    // Empty members elect the master whose directory founds the group.
    check([&Status { term: 1, elections: 0, ..candidate }, &empty]).unwrap();
}

#[tokio::test(start_paused = true)]
async fn hung_member_is_awaited_only_if_it_is_needed() {
    let leader = view("n0", Role::Leader, 3);
    let follower = |id| Status { leader: Some("n0".to_owned()), ..view(id, Role::Follower, 3) };
    for (views, expected) in [
        (vec![leader.clone(), follower("n1")], Some(2)),
        (vec![follower("n1"), follower("n2")], None),
        (vec![leader], None),
    ] {
        let respond = async |view: Option<Status>| match view {
            Some(view) => Ok(Some((String::new(), view))),
            None => std::future::pending().await,
        };
        let responses = views.into_iter().map(Some).chain([None]).map(respond).collect();
        let members = tokio::time::timeout(ELECTION_LIMIT, Members::collect(responses)).await;
        assert_eq!(members.ok().map(|members| members.unwrap().views.len()), expected);
    }
}

#[tokio::test]
async fn denial_by_one_member_counts_only_if_that_member_is_needed() {
    let follower = Status { leader: Some("n0".to_owned()), ..view("n1", Role::Follower, 3) };
    for (second, is_described) in [(Some(follower), true), (None, false)] {
        let respond = async |view: Option<Status>| match view {
            Some(view) => Ok(Some((String::new(), view))),
            None => bail!("check signature failed"),
        };
        let responses = [None, Some(view("n0", Role::Leader, 3)), second].map(respond);
        assert_eq!(Members::collect(responses.into_iter().collect()).await.is_ok(), is_described);
    }
}

#[tokio::test(start_paused = true)]
async fn views_include_an_election_during_the_wait_for_a_hung_leader() {
    let began = Instant::now();
    let respond = async |id: String| {
        if id == "n0" {
            tokio::time::sleep(Duration::from_secs(10)).await;
            return Ok(None);
        }
        let leader = if began.elapsed().is_zero() { "n0" } else { "n1" };
        let role = if id == leader { Role::Leader } else { Role::Follower };
        Ok(Some((id.clone(), Status { leader: Some(leader.to_owned()), ..view(&id, role, 3) })))
    };
    let members = Members::current(["n0", "n1", "n2"].map(str::to_owned).into(), respond).await.unwrap();
    assert_eq!(Status::of_group(&members.views).unwrap().leader.as_deref(), Some("n1"));
    assert!(members.were_asked_again);
}

#[test]
fn advice_names_a_current_member() {
    let mut group = Status::of_group(&[view("n0", Role::Leader, 3)]).unwrap();
    group.members.remove(0);
    let selector = GroupSelector { cluster: Cluster::behind(""), broker: None, web: None };
    let advice = selector.advice(Some(group));
    assert!(advice.ends_with("`rmq-lite replication start n1`"), "{advice}");
}

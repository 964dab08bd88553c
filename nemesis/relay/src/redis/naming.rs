//! The names of Redis commands.

use crate::link::Request;
use crate::names::{is_one_of, name};
use crate::point::Access;

/// These have no points. Their arguments can be secret, and clients pipeline them without expecting an error.
const ADMINISTRATIVE: &str = "PING CLIENT SELECT AUTH HELLO INFO SCRIPT ACL ASKING CLUSTER COMMAND CONFIG DEBUG ECHO FUNCTION \
    LATENCY MEMORY MODULE PUBSUB QUIT READONLY READWRITE RESET ROLE SENTINEL SHUTDOWN SLOWLOG TIME";
/// Redis accepts these even while a script is busy.
pub(super) const NEVER_BUSY: &str = "MULTI DISCARD WATCH UNWATCH";
const KEYED_READS: &str = "GET MGET EXISTS WATCH TYPE TTL PTTL EXPIRETIME STRLEN GETRANGE GETBIT BITCOUNT DUMP KEYS PFCOUNT \
    HGET HMGET HGETALL HEXISTS HKEYS HVALS HLEN HSCAN LRANGE LINDEX LLEN LPOS SMEMBERS SISMEMBER SMISMEMBER SCARD SSCAN \
    SRANDMEMBER SDIFF SINTER SUNION ZRANGE ZREVRANGE ZRANGEBYSCORE ZREVRANGEBYSCORE ZRANGEBYLEX ZCARD ZCOUNT ZSCORE ZMSCORE \
    ZRANK ZREVRANK ZSCAN XRANGE XREVRANGE XLEN XPENDING JSON.GET";
const OTHER_READS: &str =
    "MULTI DISCARD UNWATCH SCAN DBSIZE RANDOMKEY WAIT WAITAOF OBJECT XREAD XINFO EVAL_RO EVALSHA_RO FCALL_RO";
const KEYED_WRITES: &str = "SET SETNX SETEX PSETEX MSET MSETNX GETSET GETDEL GETEX APPEND SETRANGE SETBIT INCR INCRBY \
    INCRBYFLOAT DECR DECRBY DEL UNLINK EXPIRE PEXPIRE EXPIREAT PEXPIREAT PERSIST RENAME RENAMENX COPY RESTORE PFADD HSET HSETNX \
    HMSET HDEL HINCRBY HINCRBYFLOAT LPUSH RPUSH LPUSHX RPUSHX LPOP RPOP BLPOP BRPOP LMOVE BLMOVE RPOPLPUSH BRPOPLPUSH LREM LSET \
    LTRIM LINSERT SADD SREM SPOP SMOVE ZADD ZREM ZINCRBY ZPOPMIN ZPOPMAX BZPOPMIN BZPOPMAX ZREMRANGEBYSCORE ZREMRANGEBYRANK \
    XADD XACK XDEL XTRIM XCLAIM XAUTOCLAIM PUBLISH SPUBLISH JSON.SET JSON.DEL";

/// `command` is the first of `words`, in capitals. An unknown command has no subject, since its argument could be a value.
pub(super) fn request(command: &str, words: &[&[u8]], is_queued: bool) -> Option<Request> {
    if is_one_of(command, ADMINISTRATIVE) {
        return None;
    }
    let is_keyed_read = is_one_of(command, KEYED_READS);
    let key = match command {
        "EVAL" | "EVALSHA" | "FCALL" | "EVAL_RO" | "EVALSHA_RO" | "FCALL_RO" | "BLMPOP" | "BZMPOP" => {
            words.get(3).filter(|_| words[2] != b"0")
        }
        "LMPOP" | "ZMPOP" | "XGROUP" | "XINFO" | "OBJECT" => words.get(2),
        "XREAD" | "XREADGROUP" => words
            .iter()
            .skip_while(|word| !word.eq_ignore_ascii_case(b"STREAMS"))
            .nth(1),
        _ => words
            .get(1)
            .filter(|_| is_keyed_read || is_one_of(command, KEYED_WRITES)),
    };
    let access = if is_keyed_read || is_one_of(command, OTHER_READS) {
        Access::Read
    } else if is_queued {
        Access::Write
    } else {
        Access::Commit
    };
    Some(Request {
        name: name(command, key.copied().unwrap_or_default()),
        access,
    })
}

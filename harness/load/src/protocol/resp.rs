//! RESP, the protocol of Redis and Valkey.

use tally_clients::CodecFactory;
use tally_config::Scheme;
use tally_request::Template;

use super::commands::Commands;

pub(super) const RESP: Commands = Commands {
    scheme: Scheme {
        secure_names: &["rediss", "valkeys"],
        unsupported: &[
            (
                &[
                    "SUBSCRIBE",
                    "PSUBSCRIBE",
                    "SSUBSCRIBE",
                    "UNSUBSCRIBE",
                    "PUNSUBSCRIBE",
                    "SUNSUBSCRIBE",
                    "MONITOR",
                    "SYNC",
                    "PSYNC",
                    "CLIENT REPLY",
                ],
                "each command must get exactly one reply; use a `driver` for this",
            ),
            (
                &["AUTH", "HELLO", "SELECT", "RESET"],
                "requests share connections: set `username`, `password` and `database` in [target]",
            ),
        ],
        is_command: Some(is_command),
        rule: Some(wait_in_multi),
        ..Scheme::new(&["redis", "valkey"], 6379)
    },
    codec: |login, _| CodecFactory::resp(login),
    probe: "PING",
    probe_denied_code: Some("NOPERM"),
    wrong_login_codes: &["WRONGPASS", "NOAUTH"],
};

/// The commands of Redis 7.0, as `COMMAND LIST` gives them, and common later ones.
const COMMANDS: &str = "\
    ACL APPEND ASKING AUTH BGREWRITEAOF BGSAVE BITCOUNT BITFIELD BITFIELD_RO BITOP BITPOS BLMOVE BLMPOP \
    BLPOP BRPOP BRPOPLPUSH BZMPOP BZPOPMAX BZPOPMIN CLIENT CLUSTER COMMAND CONFIG COPY DBSIZE DEBUG DECR \
    DECRBY DEL DELIFEQ DISCARD DUMP ECHO EVAL EVALSHA EVALSHA_RO EVAL_RO EXEC EXISTS EXPIRE EXPIREAT \
    EXPIRETIME FAILOVER FCALL FCALL_RO FLUSHALL FLUSHDB FUNCTION GEOADD GEODIST GEOHASH GEOPOS GEORADIUS \
    GEORADIUSBYMEMBER GEORADIUSBYMEMBER_RO GEORADIUS_RO GEOSEARCH GEOSEARCHSTORE GET GETBIT GETDEL GETEX \
    GETRANGE GETSET HDEL HELLO HEXISTS HEXPIRE HEXPIREAT HEXPIRETIME HGET HGETALL HGETDEL HGETEX HINCRBY \
    HINCRBYFLOAT HKEYS HLEN HMGET HMSET HPERSIST HPEXPIRE HPEXPIREAT HPEXPIRETIME HPTTL HRANDFIELD HSCAN \
    HSET HSETEX HSETNX HSTRLEN HTTL HVALS INCR INCRBY INCRBYFLOAT INFO KEYS LASTSAVE LATENCY LCS LINDEX \
    LINSERT LLEN LMOVE LMPOP LOLWUT LPOP LPOS LPUSH LPUSHX LRANGE LREM LSET LTRIM MEMORY MGET MIGRATE MODULE \
    MONITOR MOVE MSET MSETNX MULTI OBJECT PERSIST PEXPIRE PEXPIREAT PEXPIRETIME PFADD PFCOUNT PFDEBUG \
    PFMERGE PFSELFTEST PING PSETEX PSUBSCRIBE PSYNC PTTL PUBLISH PUBSUB PUNSUBSCRIBE QUIT RANDOMKEY READONLY \
    READWRITE RENAME RENAMENX REPLCONF REPLICAOF RESET RESTORE RESTORE-ASKING ROLE RPOP RPOPLPUSH RPUSH \
    RPUSHX SADD SAVE SCAN SCARD SCRIPT SDIFF SDIFFSTORE SELECT SET SETBIT SETEX SETNX SETRANGE SHUTDOWN \
    SINTER SINTERCARD SINTERSTORE SISMEMBER SLAVEOF SLOWLOG SMEMBERS SMISMEMBER SMOVE SORT SORT_RO SPOP \
    SPUBLISH SRANDMEMBER SREM SSCAN SSUBSCRIBE STRLEN SUBSCRIBE SUBSTR SUNION SUNIONSTORE SUNSUBSCRIBE \
    SWAPDB SYNC TIME TOUCH TTL TYPE UNLINK UNSUBSCRIBE UNWATCH WAIT WAITAOF WATCH XACK XADD XAUTOCLAIM \
    XCLAIM XDEL XGROUP XINFO XLEN XPENDING XRANGE XREAD XREADGROUP XREVRANGE XSETID XTRIM ZADD ZCARD ZCOUNT \
    ZDIFF ZDIFFSTORE ZINCRBY ZINTER ZINTERCARD ZINTERSTORE ZLEXCOUNT ZMPOP ZMSCORE ZPOPMAX ZPOPMIN \
    ZRANDMEMBER ZRANGE ZRANGEBYLEX ZRANGEBYSCORE ZRANGESTORE ZRANK ZREM ZREMRANGEBYLEX ZREMRANGEBYRANK \
    ZREMRANGEBYSCORE ZREVRANGE ZREVRANGEBYLEX ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE ZUNION ZUNIONSTORE";

/// Whether `word` is a built-in command, or has the form of a module's command, such as `JSON.SET`.
fn is_command(word: &str) -> bool {
    let is_uppercase = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_uppercase());
    let is_module_command = word
        .split_once('.')
        .is_some_and(|(module, name)| is_uppercase(module) && is_uppercase(name));
    is_module_command
        || (is_uppercase(&word.replace(['_', '-'], "")) && COMMANDS.split(' ').any(|known| known == word))
}

/// Returns an error message and its help if a transaction contains `WAIT`.
/// Inside a transaction, `WAIT` returns at once, and counts the copies of what was written before it.
fn wait_in_multi(commands: &[Vec<Template>]) -> Option<(&'static str, &'static str)> {
    let mut in_multi = false;
    for name in commands.iter().filter_map(|command| command.first()) {
        match name.text().to_ascii_uppercase().as_str() {
            "MULTI" => in_multi = true,
            "EXEC" | "DISCARD" => in_multi = false,
            "WAIT" | "WAITAOF" if in_multi => {
                return Some(("`WAIT` confirms nothing inside `MULTI`", "put it after `EXEC`"));
            }
            _ => {}
        }
    }
    None
}

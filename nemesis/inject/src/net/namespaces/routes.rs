//! Routes a namespace's packets for localhost to the switch. For IPv4, the netlink requests amount to:
//!
//! ```text
//! ip route add 127.0.0.0/8 dev eth0 src 127.0.0.1 table 100
//! ip rule add pref 2 lookup local
//! ip rule add pref 1 iif lo fwmark 0/0xffffffff lookup 100
//! ip rule del pref 0
//! ```

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::os::fd::OwnedFd;

use nix::libc;
use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netdevice, recv, send, socket_with,
};

/// The source of connections to `::1`, which the kernel allows on the loopback device only.
pub(super) const IPV6_SOURCE: Ipv6Addr = Ipv6Addr::new(0xfd78, 0, 0, 0, 0, 0, 0, 1);

const TABLE: u8 = 100;

/// From `linux/fib_rules.h`.
const FRA_IIFNAME: u16 = 3;
const FRA_PRIORITY: u16 = 6;
const FRA_FWMASK: u16 = 16;
const FR_ACT_TO_TBL: u8 = 1;

/// A netlink connection that changes the routes through one device.
pub(super) struct Routes {
    socket: OwnedFd,
    device: [u8; 4],
}

impl Routes {
    pub fn open(device: &str) -> io::Result<Self> {
        let socket = socket_with(
            AddressFamily::NETLINK,
            SocketType::RAW,
            SocketFlags::CLOEXEC,
            None,
        )?;
        let device = netdevice::name_to_index(&socket, device)?.to_ne_bytes();
        Ok(Routes { socket, device })
    }

    /// Allows packets of any size, since a fragment has no ports to route it by.
    pub fn avoid_fragments(&self) -> io::Result<()> {
        let header = [[0; 4], self.device, [0; 4], [0; 4]].concat();
        self.request(
            libc::RTM_SETLINK,
            &header,
            &[(libc::IFLA_MTU, &65_535_u32.to_ne_bytes())],
        )
    }

    pub fn divert_ipv4(&self) -> io::Result<()> {
        let family = libc::AF_INET as u8;
        std::fs::write("/proc/sys/net/ipv4/conf/all/route_localnet", "1")?;
        self.add_route(family, &[127, 0, 0, 0], 8, &Ipv4Addr::LOCALHOST.octets())?;
        self.add_rules(family)
    }

    pub fn divert_ipv6(&self) -> io::Result<()> {
        let (family, source) = (libc::AF_INET6 as u8, IPV6_SOURCE.octets());
        let header = [[family, 128, libc::IFA_F_NODAD as u8, 0], self.device].concat();
        self.request(libc::RTM_NEWADDR, &header, &[(libc::IFA_LOCAL, &source)])?;
        self.add_route(family, &Ipv6Addr::LOCALHOST.octets(), 128, &source)?;
        self.add_route(family, &source, 128, &source)?;
        self.add_rules(family)
    }

    fn add_route(&self, family: u8, to: &[u8], prefix: u8, source: &[u8]) -> io::Result<()> {
        let kind = [TABLE, libc::RTPROT_BOOT, libc::RT_SCOPE_LINK, libc::RTN_UNICAST];
        let attributes = [
            (libc::RTA_DST, to),
            (libc::RTA_PREFSRC, source),
            (libc::RTA_OIF, &self.device),
        ];
        self.request(
            libc::RTM_NEWROUTE,
            &[[family, prefix, 0, 0], kind, [0; 4]].concat(),
            &attributes,
        )
    }

    /// Puts our table before the local one, for outgoing packets without a mark.
    fn add_rules(&self, family: u8) -> io::Result<()> {
        let rule = |kind, priority: u32, table, selectors: &[(u16, &[u8])]| {
            let header = [[family, 0, 0, 0], [table, 0, 0, FR_ACT_TO_TBL], [0; 4]].concat();
            let priority = priority.to_ne_bytes();
            self.request(
                kind,
                &header,
                &[&[(FRA_PRIORITY, &priority[..])], selectors].concat(),
            )
        };
        rule(libc::RTM_NEWRULE, 2, libc::RT_TABLE_LOCAL, &[])?;
        rule(
            libc::RTM_NEWRULE,
            1,
            TABLE,
            &[(FRA_IIFNAME, b"lo\0"), (FRA_FWMASK, &[0xff; 4])],
        )?;
        rule(libc::RTM_DELRULE, 0, libc::RT_TABLE_LOCAL, &[])
    }

    fn request(&self, kind: u16, header: &[u8], attributes: &[(u16, &[u8])]) -> io::Result<()> {
        let flags = (libc::NLM_F_REQUEST | libc::NLM_F_ACK | libc::NLM_F_CREATE) as u16;
        let mut message = [
            &[0; 4][..],
            &kind.to_ne_bytes(),
            &flags.to_ne_bytes(),
            &[0; 8],
            header,
        ]
        .concat();
        for (name, value) in attributes {
            message.extend((4 + value.len() as u16).to_ne_bytes());
            message.extend(name.to_ne_bytes());
            message.extend(*value);
            message.resize(message.len().next_multiple_of(4), 0);
        }
        let length = message.len() as u32;
        message[..4].copy_from_slice(&length.to_ne_bytes());
        send(&self.socket, &message, SendFlags::empty())?;
        // The acknowledgement is a header of 16 bytes and a negated error number.
        let mut response = [0; 20];
        recv(&self.socket, &mut response[..], RecvFlags::empty())?;
        let [.., a, b, c, d] = response;
        match i32::from_ne_bytes([a, b, c, d]) {
            0 => Ok(()),
            code => Err(io::Error::from_raw_os_error(-code)),
        }
    }
}

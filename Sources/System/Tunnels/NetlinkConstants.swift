// The netlink constants that this module uses, each with its name in the kernel's headers, which Glibc does not import.

/// Socket options (linux/netlink.h).
enum NetlinkOption {
    static let level: Int32 = 270  // SOL_NETLINK
    static let shortErrors: Int32 = 10  // NETLINK_CAP_ACK
    static let strictChecking: Int32 = 12  // NETLINK_GET_STRICT_CHK
}

/// The message header, and the control messages (linux/netlink.h).
enum NLMSG {
    static let headerBytes = 16  // NLMSG_HDRLEN
    static let typeOffset = 4  // nlmsghdr.nlmsg_type
    static let sequenceOffset = 8  // nlmsghdr.nlmsg_seq
    static let error: UInt16 = 2  // NLMSG_ERROR
    static let done: UInt16 = 3  // NLMSG_DONE
}

/// Request flags (linux/netlink.h).
enum NLMF {
    static let request: UInt16 = 0x1  // NLM_F_REQUEST
    static let acknowledge: UInt16 = 0x4  // NLM_F_ACK
    static let dump: UInt16 = 0x300  // NLM_F_DUMP
    static let replace: UInt16 = 0x100  // NLM_F_REPLACE
    static let exclusive: UInt16 = 0x200  // NLM_F_EXCL
    static let create: UInt16 = 0x400  // NLM_F_CREATE
    static let append: UInt16 = 0x800  // NLM_F_APPEND
}

/// The attribute header (linux/netlink.h).
enum NLA {
    static let headerBytes = 4  // NLA_HDRLEN
    static let typeOffset = 2  // nlattr.nla_type
    static let nested: UInt16 = 0x8000  // NLA_F_NESTED
    static let typeMask: UInt16 = 0x3FFF  // NLA_TYPE_MASK
}

/// Generic netlink (linux/genetlink.h).
enum GENL {
    static let headerBytes = 4  // GENL_HDRLEN
    static let getFamily: UInt8 = 3  // CTRL_CMD_GETFAMILY
    static let controller: UInt16 = 16  // GENL_ID_CTRL
    static let familyID: UInt16 = 1  // CTRL_ATTR_FAMILY_ID
    static let familyName: UInt16 = 2  // CTRL_ATTR_FAMILY_NAME
}

/// Interfaces (linux/if_link.h).
enum IFLA {
    static let indexOffset = 4  // ifinfomsg.ifi_index
    static let flagsOffset = 8  // ifinfomsg.ifi_flags
    static let changeOffset = 12  // ifinfomsg.ifi_change
    static let up: UInt8 = 1  // IFF_UP
    static let address: UInt16 = 1  // IFLA_ADDRESS
    static let name: UInt16 = 3  // IFLA_IFNAME
    static let mtu: UInt16 = 4  // IFLA_MTU
    static let parent: UInt16 = 5  // IFLA_LINK
    static let master: UInt16 = 10  // IFLA_MASTER
    static let bridgePort: UInt16 = 12  // IFLA_PROTINFO
    static let txQueueLength: UInt16 = 13  // IFLA_TXQLEN
    static let info: UInt16 = 18  // IFLA_LINKINFO
    static let alias: UInt16 = 20  // IFLA_IFALIAS
    static let group: UInt16 = 27  // IFLA_GROUP
    static let namespace: UInt16 = 28  // IFLA_NET_NS_FD
    static let kind: UInt16 = 1  // IFLA_INFO_KIND
    static let data: UInt16 = 2  // IFLA_INFO_DATA
    static let peer: UInt16 = 1  // VETH_INFO_PEER
}

/// VXLAN interfaces (linux/if_link.h).
enum VXLAN {
    static let id: UInt16 = 1  // IFLA_VXLAN_ID
    static let local: UInt16 = 4  // IFLA_VXLAN_LOCAL
    static let learning: UInt16 = 7  // IFLA_VXLAN_LEARNING
    static let port: UInt16 = 15  // IFLA_VXLAN_PORT
    static let local6: UInt16 = 17  // IFLA_VXLAN_LOCAL6
}

/// Ports of a bridge (linux/if_link.h, linux/if_bridge.h).
enum BridgePort {
    static let state: UInt16 = 1  // IFLA_BRPORT_STATE
    static let isolated: UInt16 = 33  // IFLA_BRPORT_ISOLATED
    static let disabled: UInt8 = 0  // BR_STATE_DISABLED
    static let forwarding: UInt8 = 3  // BR_STATE_FORWARDING
}

/// Addresses (linux/if_addr.h).
enum IFA {
    static let lengthOffset = 1  // ifaddrmsg.ifa_prefixlen
    static let flagsOffset = 2  // ifaddrmsg.ifa_flags
    static let indexOffset = 4  // ifaddrmsg.ifa_index
    static let address: UInt16 = 1  // IFA_ADDRESS
    static let local: UInt16 = 2  // IFA_LOCAL
    static let lifetimes: UInt16 = 6  // IFA_CACHEINFO
    static let flags: UInt16 = 8  // IFA_FLAGS
    static let deprecated: UInt8 = 0x20  // IFA_F_DEPRECATED
    static let noDAD: UInt32 = 0x02  // IFA_F_NODAD
    static let noPrefixRoute: UInt32 = 0x200  // IFA_F_NOPREFIXROUTE
}

/// The header of routes and rules (linux/rtnetlink.h).
enum RTM {
    static let familyOffset = 0  // rtmsg.rtm_family
    static let destinationLengthOffset = 1  // rtmsg.rtm_dst_len
    static let sourceLengthOffset = 2  // rtmsg.rtm_src_len
    static let protocolOffset = 5  // rtmsg.rtm_protocol
    static let typeOffset = 7  // rtmsg.rtm_type
    static let flagsOffset = 8  // rtmsg.rtm_flags
}

/// Routes (linux/rtnetlink.h).
enum RTA {
    static let destination: UInt16 = 1  // RTA_DST
    static let device: UInt16 = 4  // RTA_OIF
    static let via: UInt16 = 5  // RTA_GATEWAY
    static let metric: UInt16 = 6  // RTA_PRIORITY
    static let source: UInt16 = 7  // RTA_PREFSRC
    static let table: UInt16 = 15  // RTA_TABLE
    static let mainTable: UInt32 = 254  // RT_TABLE_MAIN
    static let boot: UInt8 = 3  // RTPROT_BOOT
    static let unicast: UInt8 = 1  // RTN_UNICAST
    static let blackhole: UInt8 = 6  // RTN_BLACKHOLE
    static let unreachable: UInt8 = 7  // RTN_UNREACHABLE
    static let onLink: UInt8 = 4  // RTNH_F_ONLINK
}

/// Routing rules (linux/fib_rules.h).
enum FRA {
    static let to: UInt16 = 1  // FRA_DST
    static let from: UInt16 = 2  // FRA_SRC
    static let inputInterface: UInt16 = 3  // FRA_IIFNAME
    static let priority: UInt16 = 6  // FRA_PRIORITY
    static let routingProtocol: UInt16 = 21  // FRA_PROTOCOL
    static let lookUp: UInt8 = 1  // FR_ACT_TO_TBL
    static let invert: UInt8 = 2  // FIB_RULE_INVERT
}

/// Neighbours and forwarding entries (linux/neighbour.h).
enum NDA {
    static let indexOffset = 4  // ndmsg.ndm_ifindex
    static let stateOffset = 8  // ndmsg.ndm_state
    static let address: UInt16 = 1  // NDA_DST
    static let hardwareAddress: UInt16 = 2  // NDA_LLADDR
    static let reachable: UInt8 = 0x02  // NUD_REACHABLE
    static let noARP: UInt8 = 0x40  // NUD_NOARP
    static let permanent: UInt8 = 0x80  // NUD_PERMANENT
    static let selfFlag: UInt8 = 0x02  // NTF_SELF
    static let masterFlag: UInt8 = 0x04  // NTF_MASTER
    static let stickyFlag: UInt8 = 0x40  // NTF_STICKY
}

/// nftables (linux/netfilter/nfnetlink.h and nf_tables.h); a message type has the subsystem in its high byte.
enum NFT {
    static let headerBytes = 4  // sizeof(nfgenmsg)
    static let subsystem: UInt8 = 10  // NFNL_SUBSYS_NFTABLES
    static let inet: UInt8 = 1  // NFPROTO_INET
    static let batchBegin: UInt16 = 16  // NFNL_MSG_BATCH_BEGIN
    static let batchEnd: UInt16 = 17  // NFNL_MSG_BATCH_END
    static let getTable: UInt16 = 0x0A01  // NFT_MSG_GETTABLE
    static let addElement: UInt16 = 0x0A0C  // NFT_MSG_NEWSETELEM
    static let getElement: UInt16 = 0x0A0D  // NFT_MSG_GETSETELEM
    static let deleteElement: UInt16 = 0x0A0E  // NFT_MSG_DELSETELEM
    static let getGeneration: UInt16 = 0x0A10  // NFT_MSG_GETGEN
    static let generationID: UInt16 = 1  // NFTA_GEN_ID
    static let tableName: UInt16 = 1  // NFTA_TABLE_NAME
    static let listTable: UInt16 = 1  // NFTA_SET_ELEM_LIST_TABLE
    static let listSet: UInt16 = 2  // NFTA_SET_ELEM_LIST_SET
    static let listElements: UInt16 = 3  // NFTA_SET_ELEM_LIST_ELEMENTS
    static let element: UInt16 = 1  // NFTA_LIST_ELEM
    static let elementKey: UInt16 = 1  // NFTA_SET_ELEM_KEY
    static let elementData: UInt16 = 2  // NFTA_SET_ELEM_DATA
    static let value: UInt16 = 1  // NFTA_DATA_VALUE
}

/// Connection tracking (linux/netfilter/nfnetlink_conntrack.h).
enum CTA {
    static let new: UInt16 = 0x0100  // IPCTNL_MSG_CT_NEW
    static let get: UInt16 = 0x0101  // IPCTNL_MSG_CT_GET
    static let delete: UInt16 = 0x0102  // IPCTNL_MSG_CT_DELETE
    static let original: UInt16 = 1  // CTA_TUPLE_ORIG
    static let reply: UInt16 = 2  // CTA_TUPLE_REPLY
    static let status: UInt16 = 3  // CTA_STATUS
    static let protocolInfo: UInt16 = 4  // CTA_PROTOINFO
    static let sourceNAT: UInt16 = 6  // CTA_NAT_SRC
    static let timeout: UInt16 = 7  // CTA_TIMEOUT
    static let destinationNAT: UInt16 = 13  // CTA_NAT_DST
    static let filter: UInt16 = 25  // CTA_FILTER
    static let tupleAddresses: UInt16 = 1  // CTA_TUPLE_IP
    static let tupleProtocol: UInt16 = 2  // CTA_TUPLE_PROTO
    static let source: UInt16 = 1  // CTA_IP_V4_SRC
    static let destination: UInt16 = 2  // CTA_IP_V4_DST
    static let protocolNumber: UInt16 = 1  // CTA_PROTO_NUM
    static let sourcePort: UInt16 = 2  // CTA_PROTO_SRC_PORT
    static let destinationPort: UInt16 = 3  // CTA_PROTO_DST_PORT
    static let natAddress: UInt16 = 1  // CTA_NAT_V4_MINIP
    static let natProtocol: UInt16 = 3  // CTA_NAT_PROTO
    static let natPort: UInt16 = 1  // CTA_PROTONAT_PORT_MIN
    static let tcpInfo: UInt16 = 1  // CTA_PROTOINFO_TCP
    static let tcpState: UInt16 = 1  // CTA_PROTOINFO_TCP_STATE
    static let tcpOriginalFlags: UInt16 = 4  // CTA_PROTOINFO_TCP_FLAGS_ORIGINAL
    static let tcpReplyFlags: UInt16 = 5  // CTA_PROTOINFO_TCP_FLAGS_REPLY
    static let filterOriginal: UInt16 = 1  // CTA_FILTER_ORIG_FLAGS
    static let filterReply: UInt16 = 2  // CTA_FILTER_REPLY_FLAGS
    static let byProtocol: UInt32 = 8  // CTA_FILTER_F_CTA_PROTO_NUM
    static let established: UInt8 = 3  // TCP_CONNTRACK_ESTABLISHED
    static let liberal: UInt8 = 8  // IP_CT_TCP_FLAG_BE_LIBERAL
    static let assured: UInt32 = 14  // IPS_SEEN_REPLY | IPS_ASSURED | IPS_CONFIRMED
}

/// Logged packets (linux/netfilter/nfnetlink_log.h).
enum NFLOG {
    static let packet: UInt16 = 0x0400  // NFULNL_MSG_PACKET
    static let configure: UInt16 = 0x0401  // NFULNL_MSG_CONFIG
    static let command: UInt16 = 1  // NFULA_CFG_CMD
    static let mode: UInt16 = 2  // NFULA_CFG_MODE
    static let payload: UInt16 = 9  // NFULA_PAYLOAD
    static let bind: UInt8 = 1  // NFULNL_CFG_CMD_BIND
    static let copyPacket: UInt8 = 2  // NFULNL_COPY_PACKET
}

/// WireGuard interfaces (linux/wireguard.h).
enum WGDevice {
    static let version: UInt8 = 1  // WG_GENL_VERSION
    static let read: UInt8 = 0  // WG_CMD_GET_DEVICE
    static let write: UInt8 = 1  // WG_CMD_SET_DEVICE
    static let name: UInt16 = 2  // WGDEVICE_A_IFNAME
    static let privateKey: UInt16 = 3  // WGDEVICE_A_PRIVATE_KEY
    static let port: UInt16 = 6  // WGDEVICE_A_LISTEN_PORT
    static let peers: UInt16 = 8  // WGDEVICE_A_PEERS
}

/// WireGuard peers (linux/wireguard.h).
enum WGPeer {
    static let key: UInt16 = 1  // WGPEER_A_PUBLIC_KEY
    static let flags: UInt16 = 3  // WGPEER_A_FLAGS
    static let endpoint: UInt16 = 4  // WGPEER_A_ENDPOINT
    static let handshake: UInt16 = 6  // WGPEER_A_LAST_HANDSHAKE_TIME
    static let allowedIPs: UInt16 = 9  // WGPEER_A_ALLOWEDIPS
    static let removal: UInt32 = 1  // WGPEER_F_REMOVE_ME
}

/// The allowed IPs of a WireGuard peer (linux/wireguard.h).
enum WGPrefix {
    static let family: UInt16 = 1  // WGALLOWEDIP_A_FAMILY
    static let address: UInt16 = 2  // WGALLOWEDIP_A_IPADDR
    static let length: UInt16 = 3  // WGALLOWEDIP_A_CIDR_MASK
}

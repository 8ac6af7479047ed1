files:
  - path: README.md
    omitted: StrayBytes
    digest: sha256:6db08dd561532e0b088555fd473bc796984f45eec60062c817df21c53fb20638
    content:
      - |
        awordb
        a b
        a  b
        a	b
        a
        b
        a

        b
      - "a\r\n"
      - |
        b
      - "a\rb\n"
      - "a \n"
      - |
        b
        a---
        b
        a...
        b
        a# b
        a: b
        a- b
        a|b
        a>b
        a'b
        a"b
        a\b
        a${HOME}b
        a$$b
        a{{ x }}b
        a<<b
        a=b
        a~b
        anullb
        ayesb
        a0x1fb
        a1e3b
        a2026-01-01b
        a\x00b
      - "a\fb\n"
      - "a\u001bb\n"
      - base64: YX9iCg==
      - base64: YcKFYgo=
      - base64: YcKfYgo=
      - |
        a b
      - "a\u00adb\n"
      - "a\u2028b\n"
      - "a\u2029b\n"
      - "a\u202eb\n"
      - "a\u200bb\n"
      - "a\ufeffb\n"
      - base64: Ye+/vmIK
      - base64: Ye+/v2IK
      - |
        aéb
        aéb
        a😀b
      - "a\U000e0041b\n"
      - |
        a<a&b>b
        a<<<<<<< a
        b
  - path: signing.txt
    omitted: Credentials
    digest: sha256:18601eef93d5b5daa09630758024b272c0b9f2ca306a33bae3ff7baa057df0ba
    content:
      - |
        (not shown)
        (not shown)
        (not shown)
        -----END PRIVATE KEY-----
  - path: tools.py
    omitted: Credentials
    digest: sha256:06151a1cae48b375d304a0a958f1b992c6596d6294ef9396a658ad64ef7ac6da
    content:
      - |
        (not shown)
        (not shown)
        (not shown)
        (not shown)
        (not shown)
        (not shown)
        (not shown)
        (not shown)
        (not shown)
        (not shown)
        (not shown)
        hooks.slack.com/services/(not shown)
        (not shown)
        (not shown)
        (not shown)
        (not shown)
        postgres://app:(not shown)@db
        https://(not shown)@git.example.com
        curl -u app:(not shown)
        mysql -p(not shown)
        https://chat.example.com/api/webhooks/1/(not shown)
        WEBHOOK = "https://chat.example.com/hooks/(not shown)"
        API_KEY = "(not shown)"
        Bearer (not shown)
        print('(not shown)')
        password = "(not shown)"
        token = "(not shown)"
        token = "aaaa1bbbbcccc2"
        key = "getPodLogsByNameV2"
        key = "a1b2c3d4e"
        COMMIT = "ik3Jd9XqL2mVb7RtY5wZc8NfA1sHe4UoP6iGx"
        ghp_k3Jd9XqL2mVb7RtY5wZc8NfA1sHe4
        Zoë 日本語 שלום ❤️ 1️⃣ 😀
      - "\u200c\u200d\u200e\u200f\u2060\u2066\u034f\u061c\u180e\u3164\ufe0f\U000e0100\n"
      - "trailing space \n"
      - "carriage return\r"
pluginContents: text

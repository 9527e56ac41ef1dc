"""A milter on Sendmail's own library that does all that it can do."""
import sys

import Milter


class Changes(Milter.Base):
    def connect(self, name, family, address):
        self.client = f'{name} {address[0]}'
        return Milter.CONTINUE

    def hello(self, name):
        self.client += ' ' + name
        return Milter.CONTINUE

    def envfrom(self, sender, *parameters):
        self.seen, self.size = [sender], 0
        return Milter.CONTINUE

    def envrcpt(self, to, *parameters):
        if 'nobody' in to:
            self.setreply('550', '5.1.1', 'There is nobody, 100 %% sure')
            return Milter.REJECT
        self.seen.append(to + ' ' + self.getsymval('{rcpt_addr}'))
        return Milter.CONTINUE

    def header(self, name, value):
        self.seen.append(f'{name}={value}')
        return Milter.CONTINUE

    def body(self, piece):
        self.size += len(piece)
        return Milter.CONTINUE

    def eom(self):
        self.addheader('X-Seen', '\n\t'.join([self.client, self.getsymval('i')] + self.seen + [str(self.size)]))
        self.addheader('X-First', 'yes', 0)
        self.chgheader('Subject', 1, 'other')
        self.chgheader('X-Old', 2, '')
        self.chgfrom('<new@sender.example>')
        self.addrcpt('<more@corp.example>')
        self.delrcpt('<bob@corp.example>')
        self.replacebody(b'a new\r\nbody\r\n')
        self.quarantine('looks odd')
        return Milter.CONTINUE


Milter.factory = Changes
Milter.set_flags(Milter.ADDHDRS | Milter.CHGHDRS | Milter.CHGBODY | Milter.ADDRCPT | Milter.DELRCPT | Milter.CHGFROM | Milter.QUARANTINE)
Milter.runmilter('changes', f'inet:{sys.argv[1]}@127.0.0.1', 60)
